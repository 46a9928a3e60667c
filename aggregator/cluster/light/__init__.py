"""Light nodes keep only their own pages, and hand them to any full node. `docs/protocol.md` has the rules."""
