"""Both ends of a light node's call. This file imports neither, because a node loads only its own end.

Begin with `sender` for the light node, and `answers` for the full one.
"""
