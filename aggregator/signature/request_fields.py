"""Web servers end a message with fields of the request, and leave out those that the request does not have.

Each message is brought into its ordinary form, so that form keeps its name: with a host, and without a referrer.
"""

import re

_QUOTED = r'"[^"]{0,2048}+(?:"|\Z)'  # the server or the reader may have cut the line
_REFERRER = re.compile(rf", referr?er:(?: |\Z)(?:{_QUOTED}|[^ ]{{0,2048}}(?<!,)(?=,? |,?\Z))")
_SUBREQUEST = re.compile(f", subrequest: {_QUOTED}")
_NGINX = re.compile(
    rf", server: [^ ,]{{0,255}}+, request: {_QUOTED}"
    rf"(?P<fields>(?>(?:, (?:subrequest|upstream|host): {_QUOTED}){{0,3}}))"
)


def with_ordinary_fields(text: str) -> str:
    """`text` is on one line."""
    if ", refer" in text:
        text = _REFERRER.sub("", text)
    found = _NGINX.search(text) if ", request: " in text else None
    if not found:
        return text
    fields = _SUBREQUEST.sub("", found["fields"])
    if ", upstream: " not in fields and " upstream, client: " in text:
        fields = f', upstream: "http://upstream/"{fields}'
    if ", host: " not in fields:
        fields += ', host: "host"'
    return text[: found.start("fields")] + fields + text[found.end() :]
