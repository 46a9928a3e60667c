"""The library, `exec`, `follow` and failed units."""
