"""Tells a broken machine from a bug: the wordings that are certain evidence, and the error about the machine.

Begin with `wordings`, then `faults`. `aggregator.issues.faults` decides which other errors a fault explains.
"""
