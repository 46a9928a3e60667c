"""Installs `depot_project` with pip. Then it serves three requests, or runs the command in its argument."""

import os
import shutil
import subprocess
import sys

folder = os.environ["FOLDER"]
source, packages = shutil.copytree("depot_project", f"{folder}/source"), f"{folder}/site-packages"
options = ("--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--target", packages)
subprocess.run([sys.executable, "-m", "pip", "install", *options, source], check=True)
sys.path.append(packages)
os.environ["DJANGO_SETTINGS_MODULE"] = "depot.settings"

from wsgiref.util import setup_testing_defaults

from django.core.management import execute_from_command_line
from django.core.wsgi import get_wsgi_application

if sys.argv[1:]:
    execute_from_command_line()
application = get_wsgi_application()
for host, path in (
    ("depot.example", "/label"),
    ("depot.example", "/return"),
    ("scan.example", "/label"),
):
    environ = {"HTTP_HOST": host, "PATH_INFO": path}
    setup_testing_defaults(environ)
    application(environ, lambda *_: None)
