"""Carries out `resolve`, `erase`, `merge` and `rules`; `deeds` lists who did what.

Begin with `node/api/commands.py`.
"""
