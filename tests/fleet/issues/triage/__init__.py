"""Rules, patterns, and what people decide about errors."""
