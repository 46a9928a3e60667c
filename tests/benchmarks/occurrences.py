"""Fills the file of occurrences beyond its room, and searches it."""

import tempfile
import time
from contextlib import closing
from pathlib import Path
from random import Random

from aggregator.occurrences.findings import Question
from aggregator.occurrences.occurrence import Heading, Occurrence, make_id
from aggregator.occurrences.terms import tag_term, word_term
from node.store import occurrence_file

OFF = "[occurrences]\nsize = 0\n"
BODY_BYTES = 2_000  # on average, as of a real one
AT_ONCE = 2_000


def invent(random, signature="", service="shop"):
    """One of 2,000 errors, of which a few are frequent."""
    signature, now = signature or f"s1-{int(2_000 ** random.random()):032x}", time.time()
    order, tags = (
        random.randrange(10**7),
        {name: str(random.randrange(9)) for name in ("gpu", "tenant", "route")},
    )
    id = make_id(now, random.getrandbits(20))
    heading = Heading(
        id, signature, signature, service, int(now * 1000), "web1", "1.4", "", 1, f"no order {order}", ""
    )
    terms = [
        *(word_term(random.randbytes(16).hex()) for _ in range(4)),
        *(tag_term(*each) for each in tags.items()),
    ]
    return Occurrence(
        heading, tags, terms, random.randbytes(random.randrange(BODY_BYTES // 2, BODY_BYTES * 3 // 2))
    )


def fill_and_search(room, times):
    """The largest size of the file, and the CPU seconds of a search by id and of one by a common tag."""
    random, largest, costs = Random(1), 0, []
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, occurrence_file.NAME)
        for _ in range(int(room * times / BODY_BYTES / AT_ONCE) + 1):
            new = [invent(random) for _ in range(AT_ONCE)]
            with closing(occurrence_file.open_file(path)) as db, db:
                occurrence_file.insert(db, new, is_unsent=False)
                occurrence_file.make_room(db, room, 0)
            largest = max(largest, path.stat().st_size)
        for term in (new[-1].terms[0], new[-1].terms[-1]):
            began = time.process_time()
            with closing(occurrence_file.open_file(path)) as db:
                assert occurrence_file.find(db, Question(terms=[[term]])).headings
            costs.append(time.process_time() - began)
    return largest, *costs
