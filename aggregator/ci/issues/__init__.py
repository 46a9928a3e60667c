"""The issue of a CI failure. Begin with `kind`, which opens and closes it.

`text` and `outage_text` write it, and `body` finds our parts again. `report` does all of it without a node.
"""
