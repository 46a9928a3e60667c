"""Fixes in a running node. `aggregator/pulls` decides, and `node/sandbox` runs the checks.

Begin with `tasks`. The core does not import this folder: its lists name `api`, `cli`, `comments`, `doctor`,
`doctor_live` and `github`.
"""
