"""Frames of compiled programs without symbols. They have only an address, and perhaps the name of a library."""

import re

from aggregator.records.fields import Map, as_map, as_maps, as_text

IMAGES = 500  # that are searched

_SYSTEM = re.compile(
    r"(?i)\A(?:lib(?:c|m|dl|pthread|gcc_s|stdc\+\+|c\+\+(?:abi)?|system_\w++|dyld|sentry)|ld-[\w\-]++|linux-(?:vdso|gate)"
    r"|dyld|ntdll|kernel32|kernelbase|ucrtbase|vcruntime\d++)\Z"
)
_ENDING = re.compile(r"-\d.*|\..*")  # the version and the extension
_ADDRESS = re.compile(r"\A0x[0-9a-fA-F]{1,16}\Z")
_UNKNOWN = ("", "?", "??", "<unknown>", "<redacted>")


def name_addresses(frames: list[Map], event: Map) -> list[Map]:
    """`frames`, in which those without a function show their library and address.

    They count for the signature only if the program crashed in one of them. An address changes with each start, so
    only its distance from the start of the library can tell two crashes apart.
    """
    if not any(map(_is_unnamed, frames)):
        return frames
    images = [
        (
            _number(image.get("image_addr")),
            _number(image.get("image_size")),
            as_text(image.get("code_file")),
        )
        for image in as_maps(as_map(event.get("debug_meta")).get("images"))[:IMAGES]
    ]
    frames = [_add_image(frame, images) for frame in frames]
    own = [frame for frame in frames if not _SYSTEM.match(_library(frame))] or frames
    is_counted = _is_unnamed(own[-1])
    named: list[Map] = []
    for frame in frames:
        fields = dict(frame)
        if _is_unnamed(frame):
            address, start = _number(frame.get("instruction_addr")), _number(frame.get("image_addr"))
            fields["module"] = _library(frame) or "unknown"
            fields["context_line"] = f"{address:#x} {as_text(frame.get('package'))}"
            if is_counted:
                fields["function"] = f"+{address - start:#x}" if start and frame is own[-1] else "?"
        if is_counted:
            fields["in_app"] = not _SYSTEM.match(_library(frame))
        named.append(fields)
    return named


def _is_unnamed(frame: Map) -> bool:
    is_native = "instruction_addr" in frame or "package" in frame
    return is_native and as_text(frame.get("function")) in _UNKNOWN and not frame.get("filename")


def _add_image(frame: Map, images: list[tuple[int, int, str]]) -> Map:
    address = _number(frame.get("instruction_addr"))
    for start, size, file in images:
        if start <= address < start + size:
            return {"package": file, "image_addr": start, **frame}
    return frame


def _library(frame: Map) -> str:
    return _ENDING.sub("", as_text(frame.get("package")).replace("\\", "/").rpartition("/")[2])


def _number(value: object) -> int:
    if isinstance(value, str):
        return int(value, 16) if _ADDRESS.match(value) else 0
    return value if isinstance(value, int) and 0 <= value < 2**64 else 0
