"""The verdict on a release. Begin with `groups`, which sorts its errors by comparing it with its `baseline`.

`returns`, `rising` and `outages` each answer one question of `groups`. `counts/sightings.py` dates the releases, and
`issues/life/release_order.py` puts them in order. `deployments` tells the check where a release runs.

`local_runs`, `witnesses` and `run_table` turn the announcements of programs into the record that the fleet shares.
"""
