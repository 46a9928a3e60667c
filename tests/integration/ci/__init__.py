"""Failed runs of CI."""
