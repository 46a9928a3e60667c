"""Recognises the frames of Python code that was compiled or generated.

Their files are not in `site-packages`, and Sentry's SDK even marks them as the program's own. But nearly all of them
belong to a library.
"""

import re

STRING_FILE = "<string>"  # Python gives this name to the code of `exec`, and of `python -c`.

# Libraries make up file names such as `<attrs generated init>` and `<decorator-gen-7>`, or name an object's address.
_GENERATED_FILE = re.compile(
    r"\A<(?:string>\Z|\w{1,40}+[ \-](?:generated|gen\b)|lambdifygenerated|template|.{1,400} at 0x)"
)
_CYTHON_FILES = (".pyx", ".pxi", ".pxd", "stringsource", "<stringsource>")
_PACKAGE = re.compile(r"\A(?:init (?=\w++\.)|(?=\w++\.\w++\.))([a-z_]\w*+)")


def is_compiled_or_generated(file: str, function: str) -> bool:
    """Return whether Cython has compiled the code of this frame, or a library has generated it.

    Cython also compiles `.py` files. It then writes the package and the module before the function, which Python never
    does: `gevent._gevent_cgreenlet.Greenlet.run` in `src/gevent/greenlet.py`.
    """
    if not file.endswith(".py"):
        return file.endswith(_CYTHON_FILES) or bool(_GENERATED_FILE.match(file))
    # A generator such as `iterrows` has no such prefix.
    if file.endswith("_cy.py") and "sqlalchemy" in file:
        return True
    package = _PACKAGE.match(function)
    return package is not None and package[1] in file.replace("\\", "/").split("/")
