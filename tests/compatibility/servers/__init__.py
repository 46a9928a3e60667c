"""Real PostgreSQL, nginx and Redis have faults, and `aggregator follow` reads their logs."""
