"""Finds the extension module that a compiled frame belongs to.

Cython gives a frame the relative path of its source, such as `pandas/_libs/index.pyx` or `depot/labels.py`. That path
does not tell whose code it is, but the place where the module is installed does.
"""

import sys


def find_extension(file: str, module: object) -> str:
    """Return the path of the extension module of a frame with this source file, or "" if it is not compiled."""
    if file.startswith(("/", "<")):
        return ""
    path = getattr(sys.modules.get(str(module)), "__file__", None)
    return path if isinstance(path, str) and path.endswith(".so") else ""
