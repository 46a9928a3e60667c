"""Builds in a new folder. setuptools never empties `build`, so a wheel would get the files of earlier releases."""

from tempfile import TemporaryDirectory

from setuptools import setup

with TemporaryDirectory() as folder:
    setup(options={"build": {"build_base": folder}})
