"""Light nodes keep only their own pages, and hand them to any full node. `docs/light-protocol.md` has the rules."""
