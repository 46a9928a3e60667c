"""Opens the fixtures that `record.py` made."""

import json
import os
import tarfile

from tests.upgrade.machine import FIXTURES

RELEASES = sorted(path.stem for path in FIXTURES.glob("*.json"))
FIRST_RELEASES = ("f80939c", "1705ea1")  # both call themselves 0.1.0
BEFORE_0_3 = (*FIRST_RELEASES, "125679b", "78dc6cc")
BEFORE_0_4 = (*BEFORE_0_3, "0065cf7")
BEFORE_0_9 = (*BEFORE_0_4, "7725e72")
BEFORE_0_13 = (*BEFORE_0_9, "4f0f847")
BEFORE_0_18 = (*BEFORE_0_13, "0e419dd")
BEFORE_0_25 = (*BEFORE_0_18, "79bb508")
BEFORE_0_29 = (*BEFORE_0_25, "88f5eb5")
BEFORE_0_37 = (*BEFORE_0_29, "c99da51")
SINCE_0_4 = [release for release in RELEASES if release not in BEFORE_0_4]
SINCE_0_9 = [release for release in RELEASES if release not in BEFORE_0_9]
SINCE_0_13 = [release for release in RELEASES if release not in BEFORE_0_13]
SINCE_0_18 = [release for release in RELEASES if release not in BEFORE_0_18]
SINCE_0_25 = [release for release in RELEASES if release not in BEFORE_0_25]
SINCE_0_29 = [release for release in RELEASES if release not in BEFORE_0_29]
SINCE_0_37 = [release for release in RELEASES if release not in BEFORE_0_37]


def unpack(release, directory):
    """Write the folders `first` and `second`, and return what the release showed.

    The files get today's date, because the node judges a spool by its age. Only a `.run` file keeps its date,
    which is the start of its program.
    """
    with tarfile.open(FIXTURES / f"{release}.tar.gz") as archive:
        for entry in archive:
            path = directory / entry.name
            if entry.isdir():
                path.mkdir(entry.mode, parents=True)
            else:
                path.touch(entry.mode)
                path.write_bytes(archive.extractfile(entry).read())
            if path.suffix == ".run":
                os.utime(path, (entry.mtime, entry.mtime))
    return json.loads((FIXTURES / f"{release}.json").read_text())
