"""The context that a coding agent gets besides the error, and the explanation that it returns.

`fixers/engine.py` writes the task. `guides` and `history` add sections to it, and `explanation` reads the answer.
"""
