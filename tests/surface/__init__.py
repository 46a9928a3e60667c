"""What programs can rely on: the record of the public surface, and the names of earlier releases."""
