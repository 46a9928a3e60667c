"""The values that libraries quote in their messages stay in the fleet, and everything around them is kept."""

import re
from types import SimpleNamespace

import pytest

from aggregator.pulls.fixers.engine import Evidence, describe
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord
from aggregator.redact import hide_quoted_values, redact_strictly, redact_text
from aggregator.signature import sign

# `«…»` marks each value that must be masked.
MESSAGES = [
    "500 Server Error: Oops for url: https://crm.example/people?name=«Ada»&town=«Bath+Spa»",
    "Max retries exceeded with url: /people?name=«Ada» (Caused by ReadTimeoutError('slow'))",
    "Max retries exceeded with url: /quote/^GSPC?name=«Ada»",
    "Max retries exceeded with url: /?name=«Ada»",
    "Invalid URL 'people?name=«Ada»': No scheme supplied.",
    "Client error '404 Not Found' for url 'http://crm/p?name=«O'Hara»&a[0]=«1»'\nFor more information",
    "URL can't contain control characters. '/p?name=«Ada King»&x=«1»' (found at least ' ')",
    'Get "http://crm/p?name=«Ada»": dial tcp: refused',
    "request to http://crm/p?name=«Ada», reason: refused (see /help?topic=«Ada»).",
    "GET /people/[redacted]?name=«Ada»&token=[redacted]&empty= failed",
    "GET http://crm/search?«Ada» failed",
    "GET /p?«flag»&name=«Ada»&«King»",
    'GET /p?filter=«{"name":"Ada"}» failed',
    'GET /p?name=«"Ada"»&x=«1» failed',
    "GET /p?query=«{person(name:Ada)}» failed",
    "GET /login?next=«/p?name=Ada#top»",
    r'{"error": "GET \"http://crm/p?name=«Ad\u00e1»\" failed\nagain", "status": 502}',
    "    at pay (https://shop.example/app.js?guest=«Ada»:12:345)",
    "age\n  Not a number [type=int_parsing, input_value=«'Ada, King]'», input_type=str]\n    For further",
    "a\n  No [type=x, input_value=«{'n': 'Ada'}», input_type=dict] b No [type=x, input_value=«7», input_type=int]",
    "table\n  No [type=dict_type, input_value=«  name\n0  Ada», input_type=DataFrame]",
    "age Not a number [type=int_parsing, input_value=«'Ada Ki…»\nnext line",
    "1 validation error:\n  {'type': 'missing', 'loc': ('age',), 'msg': 'Field required', 'input': «{'n': 'Ada'}»}\n",
    "[{'type': 'a', 'loc': (), 'msg': 'No', 'input': «'Ada'»}, {'type': 'b', 'loc': (), 'msg': 'No', 'input': «7»}]",
    '[{"type":"missing","loc":["age"],"msg":"Field required","input":«{"n":"Ada"}»}]',
    '[\n  {\n    "msg": "No",\n    "input": «"Ada"»,\n    "url": "https://e/v"\n  }\n]',
    '[\n  {\n    "msg": "No",\n    "input": «{\n      "n": "Ada"\n    }»\n  },\n'
    '  {\n    "msg": "No",\n    "input": «"Ada»',
    "[{'input': «{'n': 'Ada',\n            'x': 1}»,\n  'loc': ('age',),\n  'msg': 'No'},\n"
    " {'input': «'Ada'», 'loc': ()}]",
    "Command # 2 (HSET «guest:7 name Ada (King)») of pipeline caused error: WRONGTYPE",
    "Command # 2 (JSON.SET «guest:7 $ {\n'name': 'Ada'}») of pipeline caused error: OOM",
    f"Command # 2 (SET «{'Ada ' * 100}King») of pipeline caused error: OOM",
    "Command # 2 (SET «guest:7 Ada»\nnext line",
    "ResponseError: Command # <n> (SET «guest:<n> Ada»… in cart.save",
    "ERR unknown command 'HSETT', with args beginning with: «'guest:7' 'Ada'»",
]
NAMES = re.compile(r"Ada|Ad\\|Hara")
UNCHANGED = [
    "Did you mean 'total'? Is /srv/shop mounted? What?No",
    "SELECT name FROM guests WHERE id=? AND town=?",
    "nothing to repeat in (?P<name>a+?)(?=b)(?:c=d)",
    "const size = cart?.size ?? 0; guest?.name=name",
    """get(f"/people?name={name}&town={row['town']}")""",
    "fetch(`/people?name=${name}`); get('/people?name=' + name); get('/people?name=%s' % name)",
    "no answer from <url>?page=<n> or /people?…",
    "convert(text, input_value=text)",
    r"""re.compile(r"^/items/?id=(\d+)&(?P<rest>.*)"); text.match(/(?<=a)b/)""",
    "fetch(`/people?name=${name}&page=${page + 1}`); return user.ok?n=>n+1:user?role===1:0;",
    "Command # 1 (EXEC) of pipeline caused error: aborted (twice)",
    "Command '['convert', 'ada.png']' returned non-zero exit status 1.",
]


def unmark(marked):
    """The message as a library writes it, and as it may leave the fleet."""
    first, *rest = marked.split("«")
    public = first + "".join(f"[masked]{part.partition('»')[2]}" for part in rest)
    return marked.replace("«", "").replace("»", ""), public


def test_quoted_values_are_masked_and_the_rest_stays():
    for message, public in map(unmark, MESSAGES):
        assert hide_quoted_values(message) == public
        assert hide_quoted_values(public) == public


def test_questions_and_source_lines_stay():
    for text in UNCHANGED:
        assert hide_quoted_values(text) == text


@pytest.mark.long
def test_values_stay_in_the_stored_message_but_reach_no_title_or_task():
    for message, _ in map(unmark, MESSAGES):
        record = ErrorRecord(type="Failure", message=message, messages=[message], logs=[message])
        assert NAMES.search(redact_text(message))
        public = select_public(record, everything=False)
        for text in (
            sign(record).title,
            str(public),
            describe(public, ("pytest",)),
            redact_strictly(message),
        ):
            assert not NAMES.search(text), message


def test_agent_gets_the_query_that_the_author_of_an_issue_wrote():
    issue = SimpleNamespace(title="Paging fails", body="GET /people?page=0 answers 500")
    assert "/people?page=0" in describe(Evidence(None, issue), ("pytest",))
