"""Carries out `resolve`, `erase`, `merge --like`, `split` and `rules`. `deeds` lists who did what.

Begin with `node/api/commands.py`, which calls these and carries out the other decisions.
"""
