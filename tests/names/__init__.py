"""Raw inputs of each entrance, with the names that a release gave them. CONTRIBUTING.md has the recipes."""
