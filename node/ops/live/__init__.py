"""`aggregator doctor --live`: test in a scratch repository that GitHub behaves as the node assumes.

Reading order: `scratch` (what one check writes) → `steps` (the assumptions) → `cleanup` → `run` (results, signals).
"""
