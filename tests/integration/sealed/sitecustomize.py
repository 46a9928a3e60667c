"""With this folder on PYTHONPATH, Python notes each file of its environment that it needs after a deploy.

The deploy has happened once the file that `DEPLOYED` names exists, and the notes are appended to that file.
"""

import os
import sys

_DEPLOYED = os.environ["DEPLOYED"]
_ENVIRONMENT = (sys.prefix, sys.base_prefix, __file__.rpartition("/tests/")[0])


def _note(event, arguments):
    is_needed = event == "import" or (event == "open" and str(arguments[0]).startswith(_ENVIRONMENT))
    if is_needed and os.path.exists(_DEPLOYED):
        with open(_DEPLOYED, "a") as file:
            file.write(f"{event} {arguments[0]}\n")


sys.addaudithook(_note)
