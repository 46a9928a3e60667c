"""`make reference` generates the lists in docs/reference from the code."""

from pathlib import Path

from tests.reference.api import write_metrics, write_reasons, write_routes
from tests.reference.commands import write_commands
from tests.reference.functions import write_functions
from tests.reference.settings import write_settings

FOLDER = Path(__file__).parents[2] / "docs" / "reference"
NOTICE = "<!-- `make reference` generates this page. -->"
PAGES = {
    "commands.md": write_commands,
    "settings.md": write_settings,
    "functions.md": write_functions,
    "metrics.md": write_metrics,
    "routes.md": write_routes,
    "reasons.md": write_reasons,
}


def write_pages():
    return {
        FOLDER / name: "\n\n".join([*filter(None, write()), NOTICE]) + "\n"
        for name, write in PAGES.items()
    }
