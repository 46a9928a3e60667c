"""Which runs the filer reads. Begin with `watch`.

`listing` finds changed runs, and `present` those that are red at the start. `tags` recognises a run on a tag, and
`unfinished` says when to read a run that is under way.
"""
