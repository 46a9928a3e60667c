"""The name and the title of an error."""
