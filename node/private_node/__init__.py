"""The light node that `aggregator exec` runs for one job. Begin with `__main__`.

`aggregator/reporters/private_node` starts and stops it.
"""
