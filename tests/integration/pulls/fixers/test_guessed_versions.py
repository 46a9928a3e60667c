"""Versions that the repository does not name, with real installers in the real sandbox."""

import json

import pytest

from aggregator.pulls.checks.loading import load_python
from aggregator.pulls.fix import Change, Fix, script, use_environment
from tests.fleet.package_index import wheel
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_try_fix import MISSING, attempt, git, write
from tests.needs import needs_sandbox
from tests.packages import QUICK_VENV
from tests.packages.registry import publish_npm, serve_registry

pytestmark = [pytest.mark.long, needs_sandbox]

NODE = {
    "web.js": "const status = require('http-status')\nexports.missing = () => status.NOT_FOUND\n",
    "package.json": '{\n  "name": "web"\n}\n',
}
UNLOADED = "Error: Cannot find module 'http-status'\nRequire stack:\n- /srv/web.js"
PYTHON = {"jobs.py": "import bleach\n", "requirements.txt": "six\n"} | QUICK_VENV
DATES = {"1.0.0": "2019-01-01", "2.0.0": "2020-01-01", "2.1.0": "2021-08-01", "3.0.0": "2022-04-01"}


def publish_releases(folder):
    """Returns the registry's files for `bleach` and `http-status`, each with the releases in `DATES`."""
    files, links = {}, []
    for version, date in DATES.items():
        name = f"bleach-{version}-py3-none-any.whl"
        files[f"/{name}"] = wheel("bleach", version, "bleach")
        links.append(
            {"filename": name, "url": f"/{name}", "hashes": {}, "upload-time": f"{date}T00:00:00Z"}
        )
        manifest = json.dumps({"name": "http-status", "version": version})
        write(folder / version, {"package.json": manifest, "index.js": ""})
    releases = [(date, folder / version) for version, date in DATES.items()]
    files["/simple/bleach/"] = json.dumps({"meta": {"api-version": "1.1"}, "files": links}).encode()
    return files | publish_npm("http-status", releases)


@pytest.mark.parametrize(
    ("files", "error", "entry"),
    [
        (NODE, UNLOADED, '"http-status": "^2.'),
        (PYTHON, MISSING.replace("arrow", "bleach"), "+bleach>=2.1.0,<3"),
    ],
    ids=["node", "python"],
)
def test_guess_is_the_major_version_at_the_last_commit_of_the_file(
    tmp_path, tmp_path_factory, monkeypatch, files, error, entry
):
    """The Python case takes several CPU seconds, because the fixer runs the real pip repeatedly."""
    git(tmp_path, "init")
    for date, changed in (("2021-10-01", files), ("2026-01-01", {"README": ""})):
        monkeypatch.setenv("GIT_COMMITTER_DATE", f"{date}T12:00:00Z")
        write(tmp_path, changed)
        git(tmp_path, "add", ".")
        git(tmp_path, "commit", "-m", "change")
    with serve_registry(publish_releases(tmp_path_factory.mktemp("releases"))) as index:
        diff, reason = attempt(tmp_path, {}, error, **index)
    assert "was the current one at the last commit" in reason
    assert entry in diff


MANAGE = """\
import os, sys
if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "conf." + os.environ.get("STAGE", "local"))
    from django.core.management import execute_from_command_line
    execute_from_command_line(sys.argv)
"""
MODEL = "from django.db import models\nclass Crate(models.Model): pass\n"


async def test_files_of_django_load_after_its_setup():
    """Each folder is a project. All share one environment, because that takes most of the time."""
    files = {
        "nested/site/manage.py": MANAGE,
        "nested/site/conf/local.py": "INSTALLED_APPS = ['apps.depot']\n",
        "nested/site/apps/depot/__init__.py": "",
        "nested/site/apps/depot/models.py": MODEL,
        "served/depot/wsgi.py": "os.environ['DJANGO_SETTINGS_MODULE'] = 'depot.settings'\n",
        "served/depot/settings.py": "INSTALLED_APPS = ['depot']\n",
        "served/depot/__init__.py": "",
        "served/depot/models.py": MODEL,
        "example/.env.sample": "export SIGNING='abc'\nPORT=\n",
        "example/src/asgi.py": "os.environ['DJANGO_SETTINGS_MODULE'] = 'conf'\n",
        "example/src/conf.py": "from os import environ\nassert environ['SIGNING'] == 'abc'\n"
        "int(environ.get('PORT', 80))\nINSTALLED_APPS = ['apps.depot']\n",
        "example/src/apps/depot/__init__.py": "",
        "example/src/apps/depot/models.py": MODEL,
        "secret/manage.py": MANAGE,
        "secret/conf/local.py": "import os\nSECRET_KEY = os.environ['SIGNING']\n",
        "secret/plain.py": "",
        "secret/models.py": MODEL,
    }
    *loading, failing = (
        load_python(path, f"{path.partition('/')[0]}/", "json", "import json", files)
        for path in files
        if path.endswith(("models.py", "plain.py"))
    )
    install = script("", "test -e new", *use_environment("venv", "Django==4.2.16"))
    # The file itself ends the setup. Django's complaint about a second import must not hide why.
    files |= {path.replace("nested", "wrong"): text for path, text in files.items()}
    files["wrong/site/apps/depot/models.py"] += "raise TypeError('no such option')\n"
    wrong = load_python("wrong/site/apps/depot/models.py", "wrong/", "json", "import json", files)
    names_cause = ("sh", "-c", '"$@" 2>&1 | tail -1 | grep "no such option"', "sh", *wrong.command)
    check = (install, *(each.command for each in loading), names_cause)
    fix = Fix(fixer="", title="", reason="", changes=(Change("new", b""),), check=check, load=failing)
    checked = await check_fix(fix, files | QUICK_VENV)
    assert checked.passed_after, checked.output
    assert checked.load_failure.endswith("KeyError: 'SIGNING'")
