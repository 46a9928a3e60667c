"""From an error that is due to the end of its issue."""
