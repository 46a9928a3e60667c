"""`install()` and `exec` announce that a program runs."""

import subprocess
import sys

import pytest

from tests.fleet.machines import wait_for
from tests.integration.client.announcements import list_programs, list_running
from tests.integration.programs import SECONDS, environment, run, start
from tests.needs import needs_sandbox

SHOP = ("shop", "production", "1.4.2")
INSTALL = """
import os, sys
from aggregator.client.api import install, uninstall
def pause():
    print("paused", flush=True)
    sys.stdin.readline()
install("shop", "1.4.2", "production")
"""
DAEMON = """
if os.fork():
    sys.exit()
os.setsid()
os.closerange(3, 256)
files = [open(os.devnull, "wb", 0) for _ in range(20)]
pause()
uninstall()
for file in files:
    file.write(b"still open")
pause()
"""
OVERLAY = (
    "mkdir d; mount -t tmpfs disk d; mkdir d/image d/layer d/work; "
    "mount -t overlay overlay -o lowerdir=d/image,upperdir=d/layer,workdir=d/work"
)
PROBES = """
import glob, os, subprocess, sys
from aggregator.client.api import install, uninstall
from aggregator.client.deployment.run_file import is_locked
def is_running():
    with open(glob.glob("spool/*.run")[0]) as file:
        return is_locked(file.fileno())
def list_kept():
    return [fd for fd in range(64) if os.path.realpath(f"/proc/self/fd/{fd}").endswith(".run")]
"""


def wait_paused(process):
    assert process.stdout.readline() == "paused\n"


def resume(process):
    print(file=process.stdin, flush=True)
    wait_paused(process)


def start_exec(folder, *arguments, **variables):
    return subprocess.Popen(
        [sys.executable, "-m", "aggregator", "exec", *arguments],
        env=environment(folder, AGGREGATOR_RELEASE="1.4.2") | variables,
        text=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )


def test_run_lasts_until_its_last_process_is_killed(tmp_path):
    with start(tmp_path, INSTALL + "pause()") as first:
        wait_paused(first)
        (began,) = list_programs(tmp_path)
        second = start(tmp_path, INSTALL + "pause()")
        wait_paused(second)
    with second:
        assert list_running(tmp_path) == [SHOP]
        second.kill()
    assert list_programs(tmp_path) == [(*SHOP, began.since, began.since, False)]


def test_daemon_stays_announced_and_uninstall_spares_its_descriptors(tmp_path):
    with start(tmp_path, INSTALL + DAEMON) as parent:
        wait_paused(parent)
        parent.wait(SECONDS)
        assert list_running(tmp_path) == [SHOP]
        resume(parent)
        assert list_running(tmp_path) == []


def test_second_install_replaces_the_names_but_a_child_cannot_end_the_run(tmp_path):
    child = "if not os.fork():\n    install('helper')\n    os._exit(0)\nos.wait()\npause()\n"
    with start(tmp_path, INSTALL + child + "install(hooks=())\npause()") as process:
        wait_paused(process)
        assert list_running(tmp_path) == [SHOP]
        resume(process)
        assert list_running(tmp_path) == [("program", "", "")]


def run_on_mount(folder, code, mount=OVERLAY):
    """The mount exists only in the program's namespace, so the program checks the announcements itself."""
    script = f'mkdir spool; {mount} spool; exec "$@"'
    command = "unshare", "-rm", "sh", "-ec", script, "-", sys.executable, "-c", PROBES + code
    done = subprocess.run(command, cwd=folder, env=environment(folder), capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@needs_sandbox
def test_program_on_an_overlay_runs_until_its_last_process_ends(tmp_path):
    code = """
os.close(0)
install("shop", "1.4.2", "production")
(kept,) = list_kept()
assert kept > 2 and not os.get_inheritable(kept) and is_running()
other = subprocess.Popen([sys.executable, "-c", OTHER], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
other.stdout.readline()
uninstall()
assert not list_kept() and is_running()
other.communicate(b"\\n")
assert not is_running()
"""
    run_on_mount(tmp_path, f"OTHER = {INSTALL + 'pause()'!r}" + code)


@pytest.mark.long
@pytest.mark.parametrize("reused", ["os.devnull", "glob.glob('spool/*.run')[0]"])
@needs_sandbox
def test_descriptor_whose_number_the_program_has_reused_stays_open(tmp_path, reused):
    code = f"""
install("shop")
(kept,) = list_kept()
os.dup2(os.open({reused}, os.O_RDONLY), kept)
uninstall()
os.fstat(kept)
"""
    run_on_mount(tmp_path, code)


@pytest.mark.long
@needs_sandbox
def test_daemon_on_an_overlay_runs_again_after_another_install(tmp_path):
    code = """
install("shop")
os.closerange(3, 256)
install("shop")
assert is_running()
"""
    run_on_mount(tmp_path, code)


@pytest.mark.long
@needs_sandbox
def test_program_on_an_ordinary_file_system_keeps_no_descriptor(tmp_path):
    code = "install('shop')\nassert is_running() and not list_kept()"
    run_on_mount(tmp_path, code, "mount -t tmpfs disk")


@pytest.mark.long
@pytest.mark.parametrize("variables", [{"AGGREGATOR_DISABLED": "1"}, {"AGGREGATOR_ON_ABSENT": "drop"}])
def test_program_that_may_not_use_the_spool_announces_nothing(tmp_path, variables):
    with start_exec(tmp_path, "--service", "shop", sys.executable, "-c", INSTALL, **variables) as job:
        assert job.wait(SECONDS) == 0
    assert not (tmp_path / "spool").exists()


@pytest.mark.long
def test_library_works_silently_without_a_usable_spool(tmp_path):
    assert run(tmp_path, INSTALL, AGGREGATOR_SPOOL="/dev/null/spool").stderr == ""


def test_exec_announces_its_command_but_not_a_process_that_outlives_it(tmp_path):
    script = "read line; exec 3<&0; cat <&3 >/dev/null 2>&1 &"
    options = "--service", "shop", "--environment", "production"
    with start_exec(tmp_path, *options, "--", "sh", "-c", script) as job:
        wait_for(lambda: list_running(tmp_path) == [SHOP])
        print(file=job.stdin, flush=True)
        job.wait(SECONDS)
        assert list_running(tmp_path) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "release"),
    [(["false"], "1"), (["--service", "shop", "false"], ""), (["--service", "shop", "/absent"], "1")],
)
def test_exec_needs_a_service_a_release_and_a_command_that_starts(tmp_path, arguments, release):
    with start_exec(tmp_path, *arguments, AGGREGATOR_RELEASE=release) as job:
        job.wait(SECONDS)
    assert [each.suffix for each in (tmp_path / "spool").iterdir()] == [".spool"]


@pytest.mark.long
@pytest.mark.parametrize("before", [["store", "--"], ["shop", "--", "sh", "-c", '"$@"; true', "-"]])
def test_exec_and_install_announce_one_program(tmp_path, before):
    with start_exec(tmp_path, "--service", *before, sys.executable, "-c", INSTALL + "pause()") as job:
        wait_paused(job)
        wait_for(lambda: list_running(tmp_path) == [SHOP])
    assert [each[:3] for each in list_programs(tmp_path)] == [SHOP]
