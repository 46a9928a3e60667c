"""The script that installs a project and runs its tests: from its workflows, or guessed from its files."""
