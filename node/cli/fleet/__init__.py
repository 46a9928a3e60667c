"""The commands that connect and list machines. Begin with `init`, `invite` and `join`."""
