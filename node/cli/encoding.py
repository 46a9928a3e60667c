"""Output for a terminal that cannot show every character, such as one with LC_ALL=C or Latin-1."""

import codecs
import io
import json
import re
import sys

HANDLER = "aggregator.escape"
# Our own punctuation. Each stand-in has the same width, so tables stay aligned.
STAND_INS = dict(zip("…·→\u2013—\u00d7▁▂▃▄▅▆▇█", "~->--x_.:-=+*#", strict=True))


def escape_output() -> None:
    """From now on, print an escape for each character that the encoding of the output lacks."""
    codecs.register_error(HANDLER, _escape)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors=HANDLER)


def _escape(error: UnicodeError) -> tuple[str, int]:
    assert isinstance(error, UnicodeEncodeError)
    missing = error.object[error.start : error.end]
    return "".join(STAND_INS.get(each) or ascii(each)[1:-1] for each in missing), error.end


def escape_json(text: str) -> str:
    """JSON is UTF-8. If the output is not, this returns the same value in ASCII."""
    if codecs.lookup(getattr(sys.stdout, "encoding", None) or "utf-8").name == "utf-8":
        return text
    return re.sub(r"[^\x00-\x7f]+", lambda found: json.dumps(found[0])[1:-1], text)
