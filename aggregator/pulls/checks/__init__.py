"""The check of a fix: what runs in the sandbox, and what its result means.

- Begin with `suggest`. It derives a script from a `job` of the project's `workflows`, or makes a `guess`.
- `judge` decides from the `comparison` of tests, or from `loading` the file that crashed.
- `proof` asks whether a test shows the reported `crash`, and whether new `handlers` only hide it.
- `broken_check` remembers a check that cannot run.
- `exposure` asks whether a push would hand CI's secrets to an agent's change. `triggers` finds the jobs that it starts.
"""
