"""As `venv.py` of a test's project, this file answers `python3 -m venv DIRECTORY` in the sandbox.

The real module spends two CPU seconds on installing and compiling pip, in each run of a check. This one creates the
same environment, but links the pip of its own Python.
"""

import shutil
import sys
from importlib.util import find_spec
from pathlib import Path

if __name__ == "__main__":
    del sys.path[0]  # The import must find the real module.
    import venv

    pip, directory = find_spec("pip"), Path(sys.argv[1]).absolute()
    venv.create(directory, symlinks=True, with_pip=not pip)
    if pip:
        (packages,), installed = directory.glob("lib/*/site-packages"), Path(pip.origin).parent
        (packages / "pip").symlink_to(installed)
        # If the directory had only links, pip would delete all of it when it uninstalls another package.
        for metadata in installed.parent.glob("pip-*.dist-info"):
            shutil.copytree(metadata, packages / metadata.name, dirs_exist_ok=True)
        (directory / "bin/pip").write_text(f'#!/bin/sh\nexec "{directory}/bin/python" -P -m pip "$@"\n')
        (directory / "bin/pip").chmod(0o755)
