"""The wiring of a `full` node and of a `light` node, with their `common` parts. `node.app` chooses one."""
