"""`sync/2`: a node follows the changes of each neighbour with a cursor, and compares digests to repair the rest.

`messages.py` has the questions, `ask.py` asks them, and `answer.py` is the other side.
See docs/internals/design.md#how-neighbours-sync.
"""
