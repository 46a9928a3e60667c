"""Reads the lines of Linux about killed processes, GPUs and disks. They have no word for the level.

The kernel prints several lines for one event, full of addresses and counters. So one line stands for the event, and its
message keeps only what tells events apart. A signature masks numbers and file names, but it keeps a quoted word
before `was ended by` and after `of type`.

A node recognises a faulty machine by the beginning of a message. So a line that proves a fault is always an error of
its own, even if it belongs to the event of the line before it.
"""

import re
from typing import NamedTuple

from aggregator.output.kernel_faults import NEEDS_RESET
from aggregator.output.levels import LogLine

# ruff: noqa: E501 - an expression reads better on one line than in pieces

# Each fault has one of these in small letters, or a word such as `error`.
HINTS = ("killed", "fault", "trap", "nvrm", "gpu", "nvme", "fs (", "journal", "readonly")

# syslog, `dmesg -r` or `-x`, /dev/kmsg, and the times of dmesg
_PREFIX = re.compile(
    r"^(?:(?:[\w:.+\-\[\] ]{1,99}? )??kernel: |<\d>|kern {1,4}:\w{1,6} {0,4}: |\d,\d{1,12},\d{1,18},[^; ]{1,40};)?"
    r"(?:\[(?: {0,9}\+?\d|[A-Z][a-z]{2}[ \d])[\w :.<>+]{4,40}+\](?:\[ {0,9}[TC]\d{1,9}\])? |\d{4}-[\d\-]{5}T\S{8,24}+ )?"
    r"(?: {1,60}+(?=NVRM: (?:system has )?fallen off))?"  # dmesg indents the further lines of a message
)
_THREAD_NUMBER = re.compile(r"[\-_:/# ]\d++|'")
_XIDS = {
    "13": "graphics engine exception",
    "31": "GPU memory page fault",
    "43": "GPU stopped processing",
    "48": "double bit ECC error",
    "74": "NVLink error",
    "79": "GPU has fallen off the bus",
    "94": "contained memory error",
    "95": "uncontained memory error",
    "119": "GSP timeout",
}


class Event(NamedTuple):
    topic: str
    pattern: re.Pattern[str]
    message: str  # with the groups of the pattern; empty for a line that is never an error
    follows: bool  # it is an error only if no line about its topic comes directly before
    only_repeats: bool = False  # it follows only a line with the same message


def _event(topic: str, start: str, message: str = "", follows: bool = False) -> Event:
    return Event(topic, re.compile(f"^(?:{start})"), message, follows or not message)


def _fault(topic: str, start: str, message: str) -> Event:
    return _event(topic, start, message, follows=True)._replace(only_repeats=True)


_KILLED = r"Killed process \d{1,9}(?:, UID \d{1,9},)? \((?P<program>.{1,32}?)\)(?![^ ,.])"
_CRASHED = r"(?:traps: )?(?P<program>[^\[]{1,16})\[\d{1,9}\]:? "
_ENDED = "'{program}' was ended by signal"
_XID = r"NVRM: Xid \([^)]{1,40}\): (?P<xid>\d{1,3})\b"
_XID_MESSAGE = "NVRM: Xid of type '{xid}': {meaning}"
_NEW_ACTION = (
    rf"{_XID}(?<= 154).{{1,200}} to 0x\w{{1,8}} \("  # the recovery action that the driver now demands
)
_AMD = r"(?:amdgpu(?: [\da-f:.]{12})?: |\[drm:[\w.]{1,60} \[amdgpu\]\] )"
_DEVICE = r"(?P<device>[\w\-/!]{1,32}+)"
_EXT = r"(?P<system>EXT[234]-fs|F2FS-fs|FAT-fs)"
_READ_ONLY = "Remounting filesystem read-only"
_SHUT_DOWN = "Filesystem has been shut down"
_XFS_CAUSE = r"(?P<text>(?i:(?:metadata|log) I/O error)|Corruption[a-z\- ]{0,40})"

_EVENTS = (
    _event("memory", rf"Memory cgroup out of memory: {_KILLED}", f"Memory cgroup out of memory: {_ENDED} SIGKILL"),
    _event(
        "memory",
        rf"(?:Out of memory(?: \(\w{{1,40}}\))?: |(?=.{{1,99}} total-vm:)){_KILLED}",
        f"Out of memory: {_ENDED} SIGKILL",
    ),
    _event("memory", r"(?:Memory cgroup o|O)ut of memory: Kill process |oom_reaper: "),
    _event("crash", rf"{_CRASHED}segfault at ", f"segfault: {_ENDED} SIGSEGV"),
    _event("crash", rf"{_CRASHED}general protection ", f"general protection fault: {_ENDED} SIGSEGV"),
    _event("crash", rf"{_CRASHED}trap invalid opcode ", f"invalid opcode: {_ENDED} SIGILL"),
    _event("crash", rf"{_CRASHED}trap divide error ", f"divide error: {_ENDED} SIGFPE"),
    _event("crash", rf"{_CRASHED}trap stack segment ", f"stack segment fault: {_ENDED} SIGBUS"),
    _event("gpu", rf"{_XID}.{{0,99}}Graphics (?:SM Global |Exception: (?:ESR|ChID))", _XID_MESSAGE, follows=True),
    _fault("gpu", rf"{_NEW_ACTION}[^)]{{0,40}}(?i:reset|reboot|FLR)", NEEDS_RESET),  # FLR: function-level reset
    _event("gpu", rf"{_NEW_ACTION}None"),
    _event("gpu", rf"{_XID}(?:(?<= 45)|(?<= 154))", _XID_MESSAGE, follows=True),  # the driver cleans up
    _event("gpu", _XID, _XID_MESSAGE),
    _fault("gpu", r"NVRM: .{0,120}fallen off the bus", _XID_MESSAGE.format(xid=79, meaning=_XIDS["79"])),
    _event("gpu", r"NVRM: .{0,40}RmInitAdapter failed", "NVRM: RmInitAdapter failed"),
    _event("gpu", r"NVRM: (?:GPU |A GPU crash dump|nvidia-bug-report|the NVIDIA kernel module is unloaded)"),
    _event("gpu", rf"{_AMD}.{{0,60}}?ring (?P<ring>[a-z]{{1,12}})\S{{0,20}} timeout", "amdgpu: ring {ring} timeout"),
    _event("gpu", rf"{_AMD}.{{0,40}}?(?:page fault \(|GPU fault detected)", "amdgpu: GPU page fault"),
    _event("gpu", rf"{_AMD}.{{0,60}}?(?<! 0 )uncorrectable hardware error", "amdgpu: uncorrectable hardware error"),
    _fault("gpu", rf"{_AMD}.{{0,20}}?device lost from bus", "amdgpu: device lost from bus"),
    _event("gpu", rf"{_AMD}.{{0,20}}?GPU reset begin", "amdgpu: GPU reset", follows=True),
    _event(
        "gpu",
        rf"{_AMD}(?:.{{0,99}}?\*ERROR\* |(?:amdgpu: )?(?=Fatal |MES ))(?P<text>.{{1,200}})",
        "amdgpu: {text}",
        follows=True,
    ),
    _event("gpu", _AMD),
    _event("gpu", r"i915 [\da-f:.]{12}: .{0,20}?GPU HANG", "i915: GPU HANG"),
    _event("disk", r"(?:\w{1,20}: )?(?:I/O error, dev fd\d|operation not supported error, dev )"),
    _event("disk", rf"(?:\w{{1,20}}: )?(?P<kind>[\w/ ]{{1,30}} error), dev {_DEVICE}, sector ", "{kind}, dev {device}"),
    _event("disk", rf"Buffer I/O error on dev(?:ice)? {_DEVICE}", "Buffer I/O error, dev {device}", follows=True),
    _event("disk", r"nvme nvme\d{1,3}: (?P<text>controller is down|Device not ready)", "nvme: {text}"),
    _event("disk", r"nvme nvme\d{1,3}: I/O .{1,99} timeout, (?:abort|reset|disable)", "nvme: I/O timeout", follows=True),
    _event("disk", rf"md/(?:raid|linear)[\w:]{{1,24}}: Disk failure on {_DEVICE}", "RAID: disk failure on {device}"),
    _event(
        "disk",
        rf"{_EXT} error \(device {_DEVICE}\).{{0,99}}(?:aborted journal|Journal has aborted)",
        "{system} error (device {device}): aborted journal",
        follows=True,
    ),
    _event(
        "disk",
        rf"{_EXT} error \(device {_DEVICE}\)(?::| in) (?P<function>\w{{1,60}})",
        "{system} error (device {device}) in {function}",
    ),
    _fault("disk", rf"{_EXT} \({_DEVICE}\): (?:shut down requested|Stopped filesystem)", f"{{system}} ({{device}}): {_SHUT_DOWN}"),
    _fault("disk", rf"{_EXT} \({_DEVICE}\): {_READ_ONLY}", f"{{system}} ({{device}}): {_READ_ONLY}"),
    _event(
        "disk",
        rf"{_EXT} \({_DEVICE}\): (?P<text>I/O error while writing superblock|error, \w++)",
        "{system} ({device}): {text}",
        follows=True,
    ),
    _event("disk", rf"Aborting journal on device {_DEVICE}", "Aborting journal on device {device}", follows=True),
    _event(
        "disk",
        rf"XFS \({_DEVICE}\): (?P<text>Metadata (?:corruption|CRC error) detected|Internal error)",
        "XFS ({device}): {text}",
    ),
    _fault("disk", rf"XFS \({_DEVICE}\): {_XFS_CAUSE}.{{0,200}}Shutting down filesystem", "XFS ({device}): {text}"),
    _fault("disk", rf"XFS \({_DEVICE}\): (?:{_SHUT_DOWN}|(?!User initiated).{{0,240}}Shutting down)", f"XFS ({{device}}): {_SHUT_DOWN}"),
    _event("disk", rf"XFS \({_DEVICE}\): {_XFS_CAUSE}", "XFS ({device}): {text}", follows=True),
    _fault("disk", rf"BTRFS:? info \(device {_DEVICE}[^)]{{0,20}}\): forced readonly", f"BTRFS ({{device}}): {_READ_ONLY}"),
    _event(
        "disk",
        rf"BTRFS:? (?:error|critical|warning(?=.{{1,60}}\): (?:csum failed|checksum error))) \(device {_DEVICE}[^)]{{0,20}}\)"
        r":? (?P<text>[A-Za-z_ ]{1,60})",
        "BTRFS error (device {device}): {text}",
        follows=True,
    ),
    # The kernel repeats a failed command, and prints an I/O error if it gives up.
    _event(
        "disk",
        r"ata\d{1,3}(?:\.\d\d)?: |sd [\d:]{7,20} \[|nvme\d{1,3}n\d{1,3}: |JBD2: |md/raid\S{1,30} Operation continuing"
        r"|XFS \(\S{1,32}\): (?:Unmount and|Please u|First \d)|EXT[234]-fs warning ",
    ),
)  # fmt: skip
# One quick test spares ordinary lines the table.
_START = re.compile(
    r"^(?:Memory c|Out of m|Killed p|oom_|traps: |NVRM|amdgpu|\[drm|i915|Buffer I|nvme|md/|EXT|F2FS|FAT-|XFS|BTRFS|JBD2"
    r"|Aborting j|ata\d|sd \d|[^\[]{1,16}+\[\d{1,9}\]:? [sgt]|[^,]{1,60}+, dev )"
)


def read_kernel(line: str) -> LogLine | None:
    text = line[prefix.end() :] if (prefix := _PREFIX.match(line)) else line
    for event in _EVENTS if _START.match(text) else ():
        if found := event.pattern.match(text):
            parts = found.groupdict()
            parts["program"] = _THREAD_NUMBER.sub("", parts.get("program", ""))
            parts["meaning"] = _XIDS.get(parts.get("xid", ""), "GPU fault")
            message = event.message.format_map(parts).strip()
            level = "error" if message else "warning"
            return LogLine(
                level,
                message or text,
                process=event.topic,
                continues=event.follows,
                only_repeats=event.only_repeats,
            )
    return None
