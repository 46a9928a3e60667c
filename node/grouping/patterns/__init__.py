"""Patterns in a running node: `naming` applies them, and `service` learns them and joins their members."""
