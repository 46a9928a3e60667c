"""A fix without a node, in the three jobs that `aggregator/ci/template.py` writes.

Begin with `plan`, the first job. The second one writes a `result`, and the third one makes the `draft`.
"""
