"""Puts the commands of this machine's file of patterns before the built-in fixers."""

from collections.abc import Callable

from aggregator.ci.logs.facts import read_facts
from aggregator.pulls.fix import Checkout, Fix, Fixer, NoFix
from aggregator.pulls.fixers import search_fix
from aggregator.pulls.fixers.ci.own import find_own_fix
from aggregator.records.record import ErrorRecord
from node.ci.patterns import find_patterns_file, load_matchers
from node.config.load import ConfigError, Loaded

# It may be posted on GitHub, so it quotes neither the path nor the file.
UNUSABLE = "the file in ci.patterns cannot be used; `aggregator ci analyze LOG` says why"


def with_own_fixers(settings: Callable[[], Loaded]) -> Fixer:
    """A replacement for `search_fix`. It reads the file again for each failed job, so call it in a thread."""

    def search(record: ErrorRecord, checkout: Checkout) -> Fix | None:
        try:
            matchers = load_matchers(find_patterns_file(settings())) if read_facts(record) else []
        except ConfigError:
            if fix := search_fix(record, checkout):
                return fix
            raise NoFix(UNUSABLE) from None
        return find_own_fix(record, matchers) or search_fix(record, checkout)

    return search
