"""Light nodes."""
