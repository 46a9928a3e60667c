"""Which words find the ids of a sample."""

import msgspec
import pytest

from aggregator.base.steps import finish
from aggregator.search.details import Term

EVENT, TRACE = "f134cfb1cb704319a1910fa44da8f00a", "90018080b33746ecb8f225b55d71aa3c"


def finds(word, **record):
    return finish(Term(word).is_in(msgspec.msgpack.encode(record)))


@pytest.mark.parametrize("word", [EVENT, "f134cfb1", TRACE, "90018080", f"trace:{TRACE}"])
def test_whole_or_abbreviated_id_finds_its_sample(word):
    assert finds(word, id=EVENT, context={"trace": TRACE})


@pytest.mark.parametrize("number", ["70431", "8080", "9001"])
def test_short_number_does_not_match_a_random_id_by_chance(number):
    assert not finds(number, id=EVENT, context={"trace": TRACE})
    assert finds(number, id=number)
    assert finds(number, context={"trace": number})
    assert finds(number, id=EVENT, context={"tags": {"order": f"ORD-{number}"}})
