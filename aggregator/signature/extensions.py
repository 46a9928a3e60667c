"""Recognises an error that a browser extension of a visitor raised. The owner of the page cannot fix it."""

import re

from aggregator.records.record import ErrorRecord, Frame
from aggregator.signature.browsers import in_words_of_v8

# Safari may hide the address of an extension.
_ADDRESS = re.compile(r"\A(?:[a-z\-]{1,40}-extension|webkit-masked-url):")
_BUILT_IN = ("", "<anonymous>", "native", "[native code]")
# Extensions replace these functions of the browser. If the page calls one wrongly, the replacement raises the error.
_REPLACED = re.compile(
    r"\b(?:fetch|open|send|setRequestHeader|WebSocket|parse|stringify|(?:push|replace)State|setItem|postMessage"
    r"|(?:append|remove|replace)Child|insertBefore|querySelector(?:All)?|addEventListener|getContext)\]?\Z"
)
_READ = 600  # characters of a message


def is_from_extension(record: ErrorRecord) -> bool:
    """Whether an extension raised each exception that has frames. In doubt, the error belongs to the page."""
    # A fingerprint may give the same name to errors of the page.
    if record.fingerprint and not any(part.strip("{ }") == "default" for part in record.fingerprint):
        return False
    is_found = False
    for index, exception in enumerate(record.exceptions):
        if frames := [frame for frame in exception.frames if frame.file not in _BUILT_IN]:
            if not _ADDRESS.match(frames[-1].file) or _is_passed_on(frames, record.message_of(index)):
                return False
            is_found = True
    return is_found


def _is_passed_on(frames: list[Frame], message: str) -> bool:
    """Whether the page called a function of the browser, and the extension only stands in between."""
    of_page = [index for index, frame in enumerate(frames) if not _ADDRESS.match(frame.file)]
    if not of_page:
        return False
    is_request = in_words_of_v8(message[:_READ]).startswith("Failed to fetch")
    return is_request or bool(_REPLACED.search(frames[of_page[-1] + 1].function))
