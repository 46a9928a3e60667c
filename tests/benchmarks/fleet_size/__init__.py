"""What a large fleet costs one real node: `make bench-fleet`."""
