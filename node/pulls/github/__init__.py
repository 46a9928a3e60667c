"""Carries out the calls of fixes on GitHub. Begin with `handlers`, which lists them."""
