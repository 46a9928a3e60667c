"""Reads a frame of Java, Kotlin or Scala."""

import re

from aggregator.output.raised import Frame

# Code that comes with the language. The program's own code matters more.
_JAVA = re.compile(
    r"^(?:javax?|jdk|(?:com\.)?sun|kotlinx?|scala|groovy|org\.(?:springframework|apache|junit|eclipse|hibernate))\."
)
_IN_JAVA = re.compile(
    r"^\s{1,40}at (?:[\w.@\-]{0,200}/){0,2}(?P<module>[\w.$]{1,512})\.(?P<function>[\w$<>]{1,256})"
    r"\((?P<file>[^():]{0,256})(?::(?P<line>\d{1,9}))?\)"
    r"(?: ~?\[[^\]]{0,256}\])?$"  # Logback and Log4j add the jar
)
_LAMBDA = re.compile(r"^lambda\$(\w{1,256})\$\d{1,9}$")


def read_frame(line: str) -> Frame | None:
    found = _IN_JAVA.match(line)
    if not found:
        return None
    function = _LAMBDA.sub(r"\1", found["function"])
    module = found["module"].replace("$", ".")  # a class within a class
    in_app = False if _JAVA.match(module) else None
    return Frame(function, module, found["file"], int(found["line"] or 0), in_app)
