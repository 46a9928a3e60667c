"""Light nodes keep only their own pages, and hand them to any full node. `docs/internals/protocols.md` has the rules.

Begin with `messages`. The light end uses `schedule` and `delivery`, and the full end `reception`.
"""
