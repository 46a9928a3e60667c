"""Why a job failed. Begin with `analyze`, which reads one log with `aggregator/output`.

`failures` gathers the jobs of an attempt, and `record` makes errors of them, with `facts` for fixers and `advice`
for people. `outside` recognises a host that is down. Operators add `patterns`, each with an `expression`.
`packages` collects what a job installed, and `last_green` compares that with the last green run.
"""
