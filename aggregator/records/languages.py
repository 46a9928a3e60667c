"""Tells the language of a record from its frames, so that it also works for the samples of earlier releases."""

from aggregator.records.record import ErrorRecord, Frame

PYTHON = "python"

# The first language that has a frame wins: any stack may pass through C, and Python renders templates of other kinds.
_EXTENSIONS = {
    PYTHON: "py pyx pyc pyw",
    "java": "java kt kts scala groovy clj",
    "ruby": "rb erb rake ru",
    "php": "php phtml",
    "dotnet": "cs fs vb cshtml razor",
    "go": "go",
    "javascript": "js mjs cjs jsx ts mts cts tsx vue svelte bundle jsbundle",
    "rust": "rs",
    "native": "c cc cpp cxx h hpp m mm swift zig",
    "other": "dart ex exs erl lua pl pm ps1",
}
_SDKS = {language: language for language in _EXTENSIONS} | {"cocoa": "native"}
_SERVER_SDKS = ("node", "bun", "deno", "cloudflare")
_CRASHES = ("SIG", "EXC_", "EXCEPTION_")


def language_of(record: ErrorRecord) -> str:
    """Python, if nothing speaks for another language."""
    frames = [frame for exception in record.exceptions for frame in exception.frames]
    found = {frame.file.partition("?")[0].rpartition(".")[2] for frame in frames if "." in frame.file}
    for language, extensions in _EXTENSIONS.items():
        if not found.isdisjoint(extensions.split()):
            return language
    sdk = str(record.context.get("library")).partition(" ")[0].split(".")  # `sentry.java.spring 8.1`
    if sdk[0] == "sentry" and sdk[1:] and sdk[1] in _SDKS:
        return _SDKS[sdk[1]]
    return next(filter(None, (_guess(frame, record.type_name) for frame in frames)), PYTHON)


def is_from_visitor(record: ErrorRecord) -> bool:
    """Whether a JavaScript SDK in a browser or an app sent the record.

    The SDK of a framework such as Next.js has one name on both sides, but only its server names a runtime.
    """
    sdk = str(record.context.get("library")).partition(" ")[0]
    if not sdk.startswith("sentry.javascript.") or sdk.endswith(_SERVER_SDKS):
        return False
    return sdk.endswith(".browser") or record.context.get("runtime", "browser") == "browser"


def _guess(frame: Frame, type_name: str) -> str:
    """For programs without debugging information, and scripts without a file."""
    if frame.column or frame.file.startswith(("node:", "http:", "https:")):
        return "javascript"
    if frame.file in ("Unknown Source", "Native Method", "SourceFile"):
        return "java"
    if frame.file:
        return {"-e": "ruby", "Command line code": "php"}.get(frame.file, "")
    if type_name == "panic":
        return "rust"
    if type_name.startswith(_CRASHES) or frame.source.startswith("0x") or "::" in frame.function:
        return "native"
    if type_name.endswith("Exception") and frame.module[:1].isupper():
        return "dotnet"
    return "java" if frame.module.rpartition(".")[2][:1].isupper() else ""
