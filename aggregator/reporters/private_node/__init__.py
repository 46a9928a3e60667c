"""With an invitation, `exec` runs a light node for one job, the private node. Begin with `process`.

`node/private_node` is the program of that node.
"""
