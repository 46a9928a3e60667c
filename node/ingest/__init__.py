"""Records from programs on this machine, until they are counted and acknowledged.

Reading order: `service`, `receiver` (the loop over all sockets), `record_stream` (the rules of a conversation),
`batcher`. `repeats` serves the fast path, and `defences` has what only hostile programs make necessary.
"""
