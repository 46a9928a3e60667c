"""Shortens the call log that Playwright adds to its messages.

The log lists each attempt of an action, with elements of the page and with typed values, such as passwords. Only its
first line, as in `waiting for locator(".buy")`, names an error. An issue also shows the last reason.

Log lines may have prefixes, or may begin in the middle of a call log. So single lines are masked, too.
"""

from __future__ import annotations

import re

from aggregator.redact.shapes import MASKED, lazy_pattern

# A `repr` and JSON escape line breaks and other characters.
_BREAK = r"(?:\n|\\n)"
_LINE = r"(?>(?:(?!(?P=break)).)*)"
_BULLET = r"(?:- {1,9}+|\d{1,9}+ (?:\u00d7|\\u00d7) )"  # A repeated step has a count instead of a dash.
_COLOUR = lazy_pattern(r"(?:\x1b|\\x1b|\\u001b)\[\d{1,3}+m")
# Other programs have call logs, too. These are the steps with which Playwright begins.
_FIRST_STEP = (
    r"(?:waiting for (?:locator|get_?[bB]y|frame|selector|element|navigation)|navigating to \\?\""
    r"|attempting [a-z ]{1,20} action|taking \w{1,9}+ screenshot|setting frame content|(?:→|\\u2192) [A-Z]{3,7} http"
    r"|Expect \\?\"|expect\.\w|\w{1,20}Assertions\.|fill\(|elementHandle\.)"
)
_CALL_LOG = lazy_pattern(
    rf"Call log:(?P<break>{_BREAK})(?P<steps> {{0,9}}+{_BULLET}?{_FIRST_STEP}{_LINE}"
    rf"(?>(?:(?P=break) {{1,40}}+{_BULLET}{_LINE})*))"
    rf"(?>(?:(?P=break){{1,3}}Aria snapshot:(?>(?:(?P=break) {{0,200}}+- {_LINE})*))?)"
)
_STEP = lazy_pattern(rf"\A *+{_BULLET}")
_REASON = lazy_pattern(
    r"(?<= )intercepts pointer events\Z|\A(?:element (?:is not|is outside|was detached) [a-zA-Z ,]{1,40}+"
    r"|did not find some options|option being selected is not enabled)\Z|\Alocator resolved to (?:hidden|visible)"
)
_MATCHES = lazy_pattern(
    rf"(strict mode violation: .{{1,500}}? resolved to \d{{1,9}}+ elements:)(?P<break>{_BREAK}) {{1,9}}+1\) <{_LINE}"
    rf"(?>(?:(?P=break) {{1,9}}+(?:\d{{1,2}}\) <|\.\.\.){_LINE})*)"
)
# A value is not escaped, so a quote ends it for certain only before the next step or an empty line.
# Otherwise the first quote at the end of a line ends it. Node.js prints the steps again, as quoted strings.
_OPENING = r"  - {1,9}+(?:fill\(|elementHandle\.\w{1,20}+\(|unexpected value )"
_CLOSING = rf"""['"`,]{{0,2}} ?\]?(?:{_BREAK}|\Z)"""
_VALUE = lazy_pattern(
    rf'({_OPENING})\\?"(?!{re.escape(MASKED)})'
    rf'(?:(?s:(?!{_OPENING}).)*?"(?=\)?{_CLOSING}(?:{_BREAK}|.{{0,100}}?  {_BULLET}))'
    rf'|(?s:.*?)(?:"(?=\)?{_CLOSING})|\Z))'
)
_ASSERTION = lazy_pattern(r"\b(?:Locator|Page title|Page URL) expected (?:not )?to ")
_ACTUAL = lazy_pattern(
    rf"(Actual value: )(?!{re.escape(MASKED)})(?s:.*?)(?= ?{_BREAK}(?:Error: |.{{0,100}}?Call log:)|\Z)"
    rf'|(Received(?: string)?: )(?= {{0,9}}+")(?>(?:(?!{_BREAK}).)*)'
)
# Each form has the texts that show that it applies, and an expression whose first group stays.
_LINES = tuple(
    (needles, lazy_pattern(f"(?m){pattern}"))
    for needles, pattern in (
        (("locator resolved",), r"(locator resolved to (?:hidden |visible )?)<.*"),
        (("intercepts pointer",), r"^((?>.{0,100}?- {1,9}+(?=<))).*(?= intercepts pointer events)"),
        (("> aka ",), r"^((?>.{0,100}?\d\) (?=<)))(?=.*> aka ).*"),
        (("to have Value",), r"(Locator expected (?:not )?to have Value )\\?'.*"),
        (("Unknown key",), r'(\.press: Unknown key: )\\?"[^"\n]{0,200}+"?'),
        (
            ("Aria snapshot:", "- /url: ", '" [level=', "- paragraph: ", "- listitem: "),
            r"""^((?:.{0,100}? )??- '?(?:[a-z]{3,16}+ (?=")|/?[a-z]{3,16}+: )).*""",
        ),
    )
)


def hide_call_log(text: str) -> str:
    """`text` without the page's text and the typed values. A second call changes nothing."""
    if "Call log:" in text:
        text = _COLOUR().sub("", text)
    text = _shorten(text, with_reason=True)
    for needles, pattern in _LINES:
        if any(needle in text for needle in needles):
            text = pattern().sub(rf"\1{MASKED}", text)
    return text


def cut_call_log(message: str) -> str:
    """The part of a message that names its error. Only messages of Playwright change."""
    if not any(words in message for words in ("Call log:", "strict mode violation", "Actual value: ")):
        return message
    text = _COLOUR().sub("", message)
    if matches := _MATCHES().search(text):  # A long list pushes the call log out of the message.
        text = text[: matches.end(1)]
    elif not _is_from_playwright(text):
        return message
    text = _shorten(text, with_reason=False).replace(f"\nActual value: {MASKED}", "")
    return text[: log.end()] if (log := _CALL_LOG().search(text)) else text


def _is_from_playwright(text: str) -> bool:
    """The text of a long page pushes the call log out of an assertion's message."""
    return bool(
        ("Call log:" in text and _CALL_LOG().search(text))
        or ("Actual value: " in text and _ASSERTION().search(text))
    )


def _shorten(text: str, with_reason: bool) -> str:
    if "  - " in text:
        text = _VALUE().sub(rf'\1"{MASKED}"', text)
    if "strict mode violation" in text:
        text = _MATCHES().sub(rf"\1 {MASKED}", text)
    if not _is_from_playwright(text):
        return text
    text = _ACTUAL().sub(rf"\1\2{MASKED}", text)
    return _CALL_LOG().sub(lambda log: _summarise(log, with_reason), text)


def _summarise(log: re.Match[str], with_reason: bool) -> str:
    steps = [_STEP().sub("", line) for line in log["steps"].split(log["break"])]
    # An assertion first names itself.
    first = next((step for step in steps[:2] if step.startswith("waiting for ")), steps[0])
    reasons = [found[0] for step in steps[1:] if with_reason and (found := _REASON().search(step))]
    if reasons and reasons[-1].startswith("intercepts"):
        reasons[-1] = f"another element {reasons[-1]}"
    return f"{log['break']}  - ".join(["Call log:", first, *reasons[-1:]])
