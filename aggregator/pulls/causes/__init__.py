"""The kind of cause of an error. Begin with `classify`, whose model `train` makes.

`advice` says what to do, and `own` finds a team's categories. `report` and its `figures` answer `pulls analyze`.
"""
