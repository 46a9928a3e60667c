"""From an error to its draft pull request. Begin with `choose`, then `propose`.

`restraint` and the agent's `budget` hold fixes back, and `recurring` allows another one for CI. `bases` chooses the
branch, `proposal` has the texts, `recover` finds a lost draft, and `copilot` hands an issue to GitHub's agent.
`exposed_ci` reads the workflows that would run an agent's change.
"""
