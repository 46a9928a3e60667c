"""Objects and refs in a real bare git repository."""
