"""Installing, starting and examining a node."""
