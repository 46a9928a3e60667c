"""The life of an issue after its creation. Begin with `returns`, then `update`.

- Every node judges whether an error is open, resolved or back: `returns`, with `endings`.
- The filer learns what people did: `review` in each run, `changes` between runs. `closings` and `stale` say what a
  closing means, and `filed` knows the issues by number. `duplicates` and `duplicate_comments` follow the people who
  close an issue as a duplicate.
- The filer edits, closes and reopens: `update` asks for a plan, `recurrence` makes it, and `turns` carries it out.
  `regression` adds the last changes to its comment, and `quiet` closes the issue of an error that has stopped.
- `rollbacks` notes in an issue that the releases of its error no longer run, and `newer_releases`, with `failures`,
  that a newer release does not have the error. `notes` makes the edits for both. `aggregator.knowledge.deploys` tells
  which release replaced which.
"""
