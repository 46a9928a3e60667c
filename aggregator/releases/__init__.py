"""The verdict on a release. Begin with `groups`, which sorts its errors. `returns` finds where a fixed error came back.

`counts/sightings.py` dates the releases, and `issues/life/release_order.py` puts them in order.
"""
