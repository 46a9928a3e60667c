"""Tab completion in a real interactive bash and zsh."""

import os
import re
import select
import shutil
import subprocess
import sys
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import pytest

from node.cli.app import make_parser
from tests.integration.run_cli import ROOT

TIMEOUT = 180  # seconds
BASH_COMPLETION = Path("/usr/share/bash-completion/bash_completion")
needs_zsh = pytest.mark.skipif(not shutil.which("zsh"), reason="needs zsh")
needs_bash_completion = pytest.mark.skipif(not BASH_COMPLETION.exists(), reason="needs bash-completion")

# The keys that are typed after `aggregator`, and the arguments that the command then receives.
COMPLETIONS = {
    "occ\t": "occurrences",
    "rot\t--n\t": "rotate-key --now",
    "pee\t--li\t": "peers --light",
    "pulls act\tpro\t--pl\t": "pulls actions propose --plan",
    "mute 6 --until-rel\t": "mute 6 --until-release",
    "errors timeout --sev\tcr\t": "errors timeout --severity critical",
    "releases --service shop ch\t--wa\t": "releases --service shop check --wait",
    "invite --dn\texample.org --li\t": "invite --dns example.org --light",
    "show --mark\t": "show --markdown",
    "join --unt\t": "join --untested",
    "--config nigh\tstatu\t--js\t": "--config nightly.tar status --json",
    "restore nigh\t": "restore nightly.tar",
    "config import nigh\t": "config import nightly.tar",
    "pulls try --checkout sho\tx": "pulls try --checkout shop/x",
    "config set bundle.look\t": "config set bundle.lookback",
    "config unset --fl\tfiling.flap\t": "config unset --fleet filing.flap_limit",
    "exec --sched\t@daily --sev\thi\t": "exec --schedule @daily --severity high",
    "exec -- whoam\t": "exec -- whoami",
    "exec -- cat nigh\t": "exec -- cat nightly.tar",
    "follow --ker\t": "follow --kernel",
    "help unm\t": "help unmute",
    "completion z\t": "completion zsh",
}
# This function replaces the command. It prints the prepared script, or else its arguments.
STAND_IN = """
PS1='ready> '
aggregator() { if [ -z "$started" ]; then cat ~/script; else echo "received<$*>"; fi; }
"""


def run(*arguments, before=""):
    code = f"{before}\nfrom aggregator.__main__ import main\nmain()"
    return subprocess.run(
        [sys.executable, "-c", code, *arguments], cwd=ROOT, capture_output=True, text=True
    )


@cache
def make_script(shell):
    done = run("completion", shell)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def read_until(terminal, pattern):
    output = b""
    while not (found := re.search(pattern, output.decode(errors="replace"), re.DOTALL)):
        assert select.select([terminal], [], [], TIMEOUT)[0], output
        output += os.read(terminal, 4096)
    return found


@contextmanager
def open_shell(shell, home, startup):
    """Start the shell on a pseudo-terminal, and wait for its prompt."""
    (home / "nightly.tar").touch()
    (home / "shop").mkdir()
    (home / f".{shell}rc").write_text(f"{STAND_IN}\n{startup}\nstarted=1\n")
    options = ["--rcfile", home / ".bashrc"] if shell == "bash" else ["--no-globalrcs"]
    environment = {"HOME": str(home), "PATH": os.environ["PATH"], "TERM": "vt100"}
    terminal, inner = os.openpty()
    streams = {"stdin": inner, "stdout": inner, "stderr": inner}
    with subprocess.Popen(
        [shell, *options, "-i"], cwd=home, env=environment, start_new_session=True, **streams
    ) as process:
        try:
            os.close(inner)
            read_until(terminal, "ready> ")
            yield terminal
        finally:
            process.kill()
            os.close(terminal)


def type_all(shell, home, startup):
    received = {}
    with open_shell(shell, home, startup) as terminal:
        for keys in COMPLETIONS:
            os.write(terminal, f"aggregator {keys}\n".encode())
            received[keys] = read_until(terminal, "received<(.*?)>.*ready> ")[1]
    return received


@pytest.mark.long
@pytest.mark.parametrize("shell", ["bash", pytest.param("zsh", marks=[needs_zsh, pytest.mark.long])])
def test_line_from_the_help_turns_completion_on(shell, tmp_path):
    (tmp_path / "script").write_text(make_script(shell))
    (line,) = re.findall(rf"eval .*{shell}.*", make_parser().commands["completion"].format_help())
    compinit = "autoload -U compinit; compinit -u -D\n" if shell == "zsh" else ""
    assert type_all(shell, tmp_path, compinit + line) == COMPLETIONS


@pytest.mark.long
@needs_bash_completion
def test_bash_loads_an_installed_script(tmp_path):
    script = tmp_path / ".local/share/bash-completion/completions/aggregator"
    script.parent.mkdir(parents=True)
    script.write_text(make_script("bash"))
    assert type_all("bash", tmp_path, f". {BASH_COMPLETION}") == COMPLETIONS


@pytest.mark.long
@needs_zsh
def test_zsh_loads_an_installed_script(tmp_path):
    (tmp_path / "_aggregator").write_text(make_script("zsh"))
    startup = "fpath=(~ $fpath); autoload -U compinit; compinit -u -D"
    assert type_all("zsh", tmp_path, startup) == COMPLETIONS


@pytest.mark.long
def test_unknown_shell_is_refused():
    done = run("completion", "fish")
    assert (done.returncode, done.stdout) == (2, "")
    assert re.search("bash.*zsh", done.stderr)


@pytest.mark.long
def test_missing_library_names_the_extra():
    done = run("completion", "bash", before="import sys; sys.modules['shtab'] = None")
    assert (done.returncode, done.stdout) == (1, "")
    assert "needs the extra [node]" in done.stderr
