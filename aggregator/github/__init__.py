"""GitHub as the procedures see it. Begin with `calls` and their `failures`.

`claims` and `markers` make each issue unique. Both are stored on GitHub, so every later release must read them.
"""
