"""Records on their way into a node."""
