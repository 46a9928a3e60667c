"""What a log or a command's output says."""
