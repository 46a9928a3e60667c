"""What the fleet knows about its errors, from its counts and decisions. Begin with `totals`.

`first_seen` dates an error, `periods` counts it over other times than the lookback, and `deploys` knows the releases.
"""
