"""A simulated fleet in one process, with the real domain code, a virtual clock, virtual disks and a virtual GitHub.

A test can take several seconds of CPU time, because a plan runs the services of up to five nodes for hours.
"""
