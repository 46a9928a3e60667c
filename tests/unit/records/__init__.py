"""Records, samples, and the events of SDKs."""
