"""Migrations, and everything that reads a format or serves a name of an earlier release.

Begin with `migrations`. `moved` lists the old import paths.
"""
