"""Remove secrets from text and log lines."""

from __future__ import annotations

import re
from collections.abc import Sequence
from urllib.parse import unquote

from aggregator.base.steps import Slowly, finish
from aggregator.redact.assignments import hide_assigned, is_secret_name, may_name_secret
from aggregator.redact.gaps import OMITTED
from aggregator.redact.needles import QUERY_MARKS, is_plain
from aggregator.redact.public import hide_personal
from aggregator.redact.quoted import hide_quoted_values
from aggregator.redact.shapes import REDACTED, find_shapes, hide_shapes, lazy_pattern

ROUNDS = 5  # two are nearly always enough; the bound keeps hostile text from costing more
KEY_HEADERS = ("Proc-Type:", "DEK-Info:", "Comment:")
# Each rule of `hide_multiline` needs one of these texts in the joined lines. Most logs have none of them.
_MULTILINE_NEEDLES = (
    "PRIVATE KEY",
    *("[\n", "{\n", "(\n", "secrets:", "passwords:", "credentials:"),  # the start of a block
    *("alue: ", "alue': ", 'alue": '),  # the field `value`
    "\\\n",  # a continued command
)
_QUERY = lazy_pattern(
    r"(?P<login>://[\w.\-]{0,256}+:(?!\d{1,5}+[/?\"'])(?>(?:(?!://)[^\s@\"']){0,256})@)"  # a password may have `?`
    r"|(?<=[\w/.\-])\?[^\s\"'<>?=]*=[^\s\"'<>]*"
)
_KEY_LINE = lazy_pattern(r"[A-Za-z0-9+/]{16,76}+={0,2}|[A-Za-z0-9+/]{1,16}+={1,2}")
_SECTION = lazy_pattern(r"\A *+(?:\w{1,32}_)?(?:secrets|passwords|credentials): *+\Z")  # of YAML
_OPENING = lazy_pattern(
    r"(?<![\w.\-])(?P<name>[\w.\-]{1,64}+)['\"]?(?:: str)? ?(?:=>|[:=]) ?(?:[\[{(]|[A-Z]\w{0,64}+(?:\(| \{))\Z"
)
_NAME_FIELD = lazy_pattern(r"(?:[nN]ame|[kK]ey)['\"]?: ['\"]?(?P<name>[\w.\-/:]{1,64}+)['\"]?,?\Z")
_VALUE_FIELD = lazy_pattern(r"\A\s*+['\"]?(?:Parameter)?[vV]alue['\"]?: ")
_PROGRAM = lazy_pattern(
    r"curl |wget |mysql|mariadb| login |twine |mongo|7z |redis-cli|sqlcmd|ipmitool|zip |ldapsearch"
)
_PASSWORD_OPTION = lazy_pattern(
    r"(?<![^\s'\"])(?:-[A-Za-z]{0,8}u(?=[ '\"])|--(?:proxy-)?user\b|-[uUpPaw]) ?"
)
_COLOUR = lazy_pattern(r"\x1b(?:\[(?!redacted\])[0-9;?]{0,32}+[A-Za-z]|\(B)")
# A `repr` and JSON write colours with escapes.
_ESCAPED_COLOUR = lazy_pattern(r"\\{1,4}(?:x1|u001)[bB](?:\[[0-9;]{0,32}+[mK]|\(B)")


def redact_text(text: str) -> str:
    """`text` without its secrets and terminal colours."""
    return text if is_plain(text) else finish(redact_text_in_steps(text))


def redact_for_signature(text: str) -> str:
    """`text` as the signature reads it. The result must never change: new rules belong into `public`."""
    return finish(redact_text_in_steps(text, keep_complaints=False))


def redact_public(text: str) -> str:
    """`text` for readers outside the fleet: without its secrets and personal data."""
    return hide_personal(redact_output(text))


def redact_output(text: str) -> str:
    """`redact_text`, except that `tokens.py:2` keeps its line number.

    Use it only for text that names no error, because a line number may change how a stack trace is read.
    """
    return text if is_plain(text) else finish(redact_text_in_steps(text, keep_line_numbers=True))


def redact_text_in_steps(
    text: str, keep_complaints: bool = True, keep_line_numbers: bool = False
) -> Slowly[str]:
    if is_plain(text):
        return text
    if "\x1b" in text:  # loggers put colours between a name and its value
        text = _COLOUR().sub("", text)
    if ("1b[" in text or "1B[" in text) and may_name_secret(text.lower()):
        text = _ESCAPED_COLOUR().sub("", text)
    lowered = text.lower()
    shapes = find_shapes(lowered)
    named = may_name_secret(lowered)
    shows_command = may_show_command(text)
    shows_query = any(map(text.__contains__, QUERY_MARKS))
    if not shapes and not named and not shows_command and not shows_query:
        return text
    # Two secrets without a gap are found one after the other. So a text that has changed is searched again.
    for _ in range(ROUNDS):
        before = text
        text = hide_shapes(text, shapes)
        yield
        if named:
            text = yield from hide_assigned(text, keep_complaints, keep_line_numbers)
        if shows_command:
            text = hide_in_lists(text)
            yield
        if shows_query:
            text = _PARAMETERS().sub(
                lambda found: found["head"] + hide_random_values(found["query"]), text
            )
            yield
        if text == before:
            break
    return text


def redact_lines(lines: Sequence[str]) -> list[str]:
    """`lines` without their secrets, including those that run over several lines."""
    return [redact_text(line) for line in hide_multiline(lines)]


def hide_queries(line: str) -> str:
    """`line` without the query values of addresses, which web servers log."""
    return _QUERY().sub(lambda found: found["login"] or "?…", line) if "?" in line else line


def hide_multiline(lines: Sequence[str]) -> list[str]:
    """`lines` without the secrets that run over several of them. All other secrets stay."""
    text = "\n".join((*lines, ""))
    if not any(map(text.__contains__, _MULTILINE_NEEDLES)):
        return list(lines)
    return _hide_continued(_hide_values(_hide_blocks(_hide_keys(lines))))


def _hide_continued(lines: list[str]) -> list[str]:
    """In a command that backslashes continue, hide what follows an option that may take a password."""
    takes_password = False
    for number, line in enumerate(lines):
        if takes_password and (option := _PASSWORD_OPTION().search(line)):
            lines[number] = line[: option.end()] + REDACTED + (" \\" if line.endswith("\\") else "")
        takes_password = line.endswith("\\") and (takes_password or bool(_PROGRAM().search(line)))
    return lines


def _hide_blocks(lines: list[str]) -> list[str]:
    """Hide the indented lines of a value with a secret name, such as those after `'set-cookie': [`."""
    outer = None  # the indentation of the line that opens such a block
    for number, line in enumerate(lines):
        indentation = len(line) - len(line.lstrip())
        is_item = line.startswith("- ", indentation)  # YAML need not indent these
        if outer is not None and indentation + is_item > outer:
            lines[number] = REDACTED
            continue
        opening = _OPENING().search(line[-OPTION_CHARS:]) if line.endswith(("[", "{", "(")) else None
        is_secret = _SECTION().match(line) or (opening and is_secret_name(opening["name"]))
        outer = indentation if is_secret else None
    return lines


def _hide_values(lines: list[str]) -> list[str]:
    """Hide a `value` field on the line after a secret `name` field, as indented JSON and YAML have it."""
    for number, line in enumerate(lines[1:], 1):
        field = _VALUE_FIELD().match(line)
        label = field and _NAME_FIELD().search(lines[number - 1][-OPTION_CHARS:])
        if field and label and is_secret_name(label["name"]):
            lines[number] = field[0] + REDACTED
    return lines


def _hide_keys(lines: Sequence[str]) -> list[str]:
    """`lines` without private keys."""
    hidden = list(lines)
    inside = False
    last_end = 0  # of a key
    for number, line in enumerate(lines):
        if "PRIVATE KEY" not in line:
            inside = inside and _may_be_key(line)
            if inside:
                hidden[number] = REDACTED
        elif "-----END" in line:
            if not inside:
                _hide_key_before(hidden, last_end, number)
            inside, last_end = False, number
        else:
            inside = "-----BEGIN" in line
    return hidden


def _hide_key_before(lines: list[str], last_end: int, end: int) -> None:
    """Hide the key that ends at line `end`. Its first lines are missing, so it is read backwards."""
    for number in range(end - 1, last_end - 1, -1):
        if not lines[number] or not _may_be_key(lines[number]):
            return
        lines[number] = REDACTED


def _may_be_key(line: str) -> bool:
    """A logger may print a prefix before each line."""
    prefix, _, word = line.strip().rpartition(" ")
    return not prefix or line.startswith(KEY_HEADERS) or bool(_KEY_LINE().fullmatch(word))


# Text for readers outside the fleet. Programs print secrets in more forms than any list has, but most secrets are
# generated. So such text loses every word that looks random, whatever stands before it.

RANDOM_CHARS = 10  # letters and digits; a shorter word tells too little about how it was made
LONG_PAIRS = 15  # of neighbouring characters; a word with so many is judged more strictly
ID_CHARS = 7  # that stay of a hash or UUID, as git shows a commit
# The 200 most frequent pairs of letters in Python code: each letter, and those that follow it.
_FOLLOWERS = """
    a:bcdgilmnprstuy b:aeilou c:aehiklortu d:adeiosu e:acdefglmnprstvx f:aefioru g:ehinr h:aeiot
    i:abcdefglmnoprstvz k:e l:adeilostuy m:aeiopu n:acdefginostu o:bcdglmnoprstuvw p:aeiloprstuy q:u
    r:acdegimnorstuy s:acehiopstu t:acehilorstuy u:abceilmnprst v:aei w:aei x:pt y:p z:e
"""
_NATURAL = {entry[0] + follower for entry in _FOLLOWERS.split() for follower in entry[2:]}
_HEX_ID = lazy_pattern(
    r"(?<![0-9A-Fa-f])(?!(?<=0x)\w{16}\b)"  # a memory address stays
    r"(?:[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}|[0-9A-Fa-f]{16,}+)"
)
_ORDINARY = (  # a word, a number, a memory address, or a public name in IPFS
    r"[A-Z]?[a-z]{3,9}+|[A-Z]{3,9}+|[0-9]{3,}+|0x[0-9a-f]{1,16}+"
    r"|Qm\w{44}|baf[a-z2-7]{50,}+|12D3KooW\w{44}|k51\w{59}"
)
# Parts with the marks of base64 or of a password between them. An ordinary part ends such a chain.
_PART = rf"(?!(?:{_ORDINARY})(?![A-Za-z0-9]))[A-Za-z0-9]++"
_CHAIN = lazy_pattern(rf"(?<![A-Za-z0-9]){_PART}(?>(?:[+/_\-!@#$%^&*?~]{{1,3}}+{_PART})*)")
_CHARS = lazy_pattern(r"[A-Za-z0-9]++")


def redact_strictly(text: str, *, keep_quoted: bool = False) -> str:
    """`redact_public`, and without random words and the values that libraries quote.

    Hashes and UUIDs keep enough digits for a search. `keep_quoted` is for text that a person has written.
    """
    text = redact_public(text)
    text = _HEX_ID().sub(_shorten_id, text if keep_quoted else hide_quoted_values(text))
    return _CHAIN().sub(lambda chain: REDACTED if _is_random(chain[0]) else chain[0], text)


def _shorten_id(match: re.Match[str]) -> str:
    is_number_or_word = match[0].isdigit() or len(set(match[0])) < 4
    return match[0] if is_number_or_word else f"{match[0][:ID_CHARS]}…"


def _is_random(chain: str) -> bool:
    """In a random word, about a fifth of the pairs of neighbours are natural. In a name, most of them are."""
    if len(chain) < RANDOM_CHARS:
        return False
    pairs = [part[at : at + 2] for part in _CHARS().findall(chain) for at in range(len(part) - 1)]
    judged = [pair for pair in pairs if not pair.isdigit()]
    natural = sum(pair.lower() in _NATURAL and not pair.swapcase().istitle() for pair in judged)
    least = 0.5 if len(judged) >= LONG_PAIRS else 0.4
    return len(set(judged)) >= RANDOM_CHARS - 1 and natural < least * len(judged)


# A random value in a URL's query or fragment may be a secret under any name, as OAuth's `code` is.
# It becomes `…`, because the bracket of `[redacted]` at the end of a URL would change the name of the error.

_NEXT_NAME = r"(?:amp;)?[\w.\-%\[\]]{1,64}+="
_PARAMETERS = lazy_pattern(
    rf"(?P<head>[?#&](?={_NEXT_NAME})"
    r"|/[\w.\-]{0,64}+[?#]"  # After a path, the value needs no name.
    rf"|=(?=[^\s\"'<>?#&=]*+={{0,2}}+&{_NEXT_NAME}))"  # A query may lack its URL, as in `code=…&view=mosaic`.
    r"(?P<query>[^\s\"'<>]*+)"
)
# A value may be another URL, so it also ends at an encoded `&`, `=` or `?`.
_QUERY_VALUE = lazy_pattern(r"%(?:26|3[DdFf])|(?>(?:[A-Za-z0-9_.~+/!*$\-]|%(?!26|3[DdFf]))+)")
# Search words in other languages have unusual pairs of letters, too. In a random value, the kinds of characters mix.
_MIXED = lazy_pattern(
    r"[a-z][A-Z]|[A-Z]{2}[a-z]|[A-Za-z][0-9]++[A-Za-z]|[0-9][A-Za-z]++[0-9]|[A-Za-z]{24}"
)
# Letters and digits alternate in a long word, as in `7f3a9c01d2`. A shortened hash is too short to match.
_ALTERNATING = lazy_pattern(r"(?=[A-Za-z0-9]{10})[A-Za-z]{0,8}+(?:[0-9]{1,8}+[A-Za-z]{1,8}+){3}")


def hide_random_values(query: str) -> str:
    """`query` without its random values. Hashes and UUIDs keep enough digits for a search."""
    return _QUERY_VALUE().sub(_replace_query_value, query)


def _replace_query_value(found: re.Match[str]) -> str:
    if len(found[0]) < RANDOM_CHARS:
        return found[0]
    value = _HEX_ID().sub(_shorten_id, found[0])
    chains = _CHAIN().findall(unquote(value))
    if not any(map(_is_generated, chains)):
        return value
    return OMITTED + value[len(value.rstrip(".!")) :]  # The URL may end a sentence.


def _is_generated(chain: str) -> bool:
    if not _MIXED().search(chain):
        return False
    return bool(_ALTERNATING().search(chain)) or _is_random(chain)


# Secrets in command lines: in lists of arguments, and in texts that show such a list, as `CalledProcessError` does.


_ASSIGNMENT = lazy_pattern(r"\A(-{0,2}([A-Za-z_][\w.\-]{0,100}+)=).")
OPTION_CHARS = 100  # a longer argument is not an option
_USER_OPTION = lazy_pattern(r"(?:-[A-Za-z]{0,8}u|-U|--user|--proxy-user)\Z")  # also in a group: `-sSfu`
USER_PROGRAMS = {"curl", "wget", "http", "https"}  # their user options take `user:password`
PASSWORD_OPTIONS = {  # with the programs in which they take a password
    "-p": {
        *("sshpass", "docker", "podman", "helm", "login", "twine"),
        *("mongo", "mongosh", "mongodump", "mongorestore", "mongoexport", "mongoimport"),
    },
    "-a": {"redis-cli"},
    "-P": {"sqlcmd", "ipmitool", "zip", "unzip"},
    "-w": {"ldapsearch"},
}
# and all that begin so: the password follows `-p` without a space
JOINED_PROGRAMS = ("mysql", "mariadb", "sshpass", "mongo", "login", "7z")

QUOTES = "'\""
_ITEM = r"(?:'(?>(?:[^'\\]|\\.)*)'?|\"(?>(?:[^\"\\]|\\.)*)\"?)"
_ARGUMENT = rf"(?:b?{_ITEM}|(?:Posix|Windows)Path\({_ITEM}\)?)"
_LIST = lazy_pattern(rf"(?s)[\[({{]\s*+{_ARGUMENT}(?>(?:,\s*+{_ARGUMENT})+)")
_ITEMS = lazy_pattern(rf"(?s){_ITEM}")


def may_show_command(text: str) -> bool:
    """Whether `text` may contain a list of arguments with an option."""
    return "'-" in text or '"-' in text


def hide_in_lists(text: str) -> str:
    """`text` without the secrets in the command lines that it shows as lists."""
    return _LIST().sub(_replace_list, text) if may_show_command(text) else text


def _replace_list(match: re.Match[str]) -> str:
    # Python's Sentry SDK sends the `repr` of each item, so an item may have two pairs of quotes.
    hidden = iter(hide_options([item.strip(QUOTES) for item in _ITEMS().findall(match[0])]))

    def replace_item(item: re.Match[str]) -> str:
        argument, quote = next(hidden), item[0][0]
        if argument == item[0].strip(QUOTES):
            return hide_in_lists(item[0])  # it may quote another command line
        return f"{quote}{argument}{quote}"

    return _ITEMS().sub(replace_item, match[0])


def hide_options(arguments: Sequence[str]) -> list[str]:
    """Hide the values of options that take a secret."""
    hidden = list(arguments)
    programs: set[str] = set()  # any argument may be one, because `sudo` and others start programs
    is_joined = False
    for number, argument in enumerate(arguments):
        if not argument:
            continue
        name = argument[-OPTION_CHARS:].lower().replace("\\", "/").rpartition("/")[2]
        programs.add(name)
        # Node.js shows the arguments without the program, but the user often comes before the password.
        is_joined = is_joined or name.startswith(JOINED_PROGRAMS) or argument == "-u" == arguments[0]
        option = arguments[number - 1] if number else ""
        assignment = "=" in argument and _ASSIGNMENT().match(argument)
        if _takes_secret(option, programs) and not (argument.startswith("-") and len(argument) < 3):
            hidden[number] = _hide_password(argument) if _USER_OPTION().match(option) else REDACTED
        elif is_joined and argument.startswith("-p") and len(argument) > 2:
            hidden[number] = f"-p{REDACTED}"
        elif programs & USER_PROGRAMS and argument.startswith(("-u", "--user=", "--proxy-user=")):
            hidden[number] = _hide_password(argument)
        elif assignment and is_secret_name(assignment[2]):
            hidden[number] = f"{assignment[1]}{REDACTED}"
    return hidden


def _takes_secret(option: str, programs: set[str]) -> bool:
    if not option.startswith("-") or "=" in option or len(option) > OPTION_CHARS:
        return False
    if _USER_OPTION().match(option):
        return bool(programs & USER_PROGRAMS)
    if option in PASSWORD_OPTIONS:
        return bool(programs & PASSWORD_OPTIONS[option])
    name = option.lstrip("-")
    return is_secret_name(name) or name.lower() == "pass"


def _hide_password(argument: str) -> str:
    user, colon, _ = argument.partition(":")
    return f"{user}:{REDACTED}" if colon else argument
