"""The wiring of a full node and of a light node. `node.app` chooses one, and has the parts that both use."""
