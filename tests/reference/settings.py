"""The page of all settings."""

from node.config.edit import _documented, _literal, to_toml
from node.config.fleet import SHARED
from node.config.live import needs_restart
from node.config.schema import SECTIONS
from tests.reference.markdown import escape, write_table

INTRODUCTION = """\
This page lists every setting of the node. Change a setting with `aggregator config set bundle.threshold 5`, or in the
[configuration file](configuration.md), where `bundle.threshold` is the key `threshold` in the section `[bundle]`.

- **Environment variables** override the file. A variable's name consists of `AGGREGATOR`, the section and the key,
  in capital letters: `AGGREGATOR_BUNDLE_THRESHOLD` sets `bundle.threshold`. Write a list as `a,b,c` and a table as
  `a=1,b=2`.
- The column **fleet** says whether `aggregator config set --fleet` can
  [share the setting](configuration.md#settings-for-the-whole-fleet) with all machines.
- The column **restart** says whether a change takes effect only after you restart the node. A running node applies
  the other settings when you run `aggregator config set` or `aggregator reload`."""


def describe(setting):
    default = _literal(to_toml(setting.default)).replace('","', '", "')
    marks = ["yes" if each else "no" for each in (setting.key in SHARED, needs_restart(setting.key))]
    return f"`{setting.key}`", f"`{default}`", escape(setting.effect), *marks


def write_settings():
    yield "# All settings"
    yield INTRODUCTION
    yield "The sections are " + ", ".join(f"[`{name}`](#{name})" for name in SECTIONS) + "."
    for name, section in SECTIONS.items():
        yield f"## {name}"
        yield section.__doc__
        head = ("setting", "default", "meaning", "fleet", "restart")
        yield write_table(head, map(describe, _documented(name)))
