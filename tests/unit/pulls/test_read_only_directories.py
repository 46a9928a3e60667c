"""Which directories `pulls.read_only` may list, and what a user learns about a program that the sandbox hides."""

import pytest

from aggregator.pulls.fix import Change, Checked, Fix, Resolver
from node.config import SETTINGS, SetupError, load
from node.config.load import SYSTEM_STATE, warn_of_command
from node.config.read_only import list_private_paths, resolve_directories
from node.pulls.doctor_read_only import _write_drop_in
from node.pulls.tasks.fixing import _names_own_environment
from node.sandbox.check import choose_version
from node.sandbox.hidden_programs import explain_hidden
from node.sandbox.inside.programs import Refused
from node.sandbox.inside.read_only import list_import_roots, refuse_credentials
from node.sandbox.start import _mount_read_only


@pytest.fixture
def home(tmp_path):
    (tmp_path / "ann/.ssh").mkdir(parents=True)
    return tmp_path / "ann"


def resolve(home, *listed):
    variables = {"HOME": str(home), "AGGREGATOR_NODE_DIRECTORY": "/data/node"}
    return resolve_directories(listed, variables, list_private_paths(load(None, variables), variables))


def test_places_of_secrets_are_refused_also_behind_a_link(home):
    (home / "keys").symlink_to(".ssh")
    (home / "notes.txt").touch()
    refused = """
        / /etc /etc/ssl/private /run/user /var/run /proc/1 /tmp /tmp/ /var /home /home/bob /home/bob/.cache /root
        ~ ~/ ~/.. ~/envs/.. ~/.config ~/.cache ~/.local ~/.ssh ~/.ssh/old /users/bob/.ssh /users/bob/.ssh/old ~/keys
        ~/.config/error-aggregator ~/.cache/error-aggregator ~/.local/state /data /data/node /data/node/changes
        envs/shop ~bob/envs //etc /opt/a:b ~/notes.txt
    """
    for text in (*refused.split(), str(home.parent), str(SYSTEM_STATE)):
        with pytest.raises(SetupError, match=r"pulls\.read_only cannot list .*: \w"):
            resolve(home, "/opt/conda", text)


def test_directory_inside_a_shared_one_is_allowed(home):
    for text in (
        "~/.cache/huggingface/hub",
        "~/.local/bin",
        "~/.config/tool",
        "/tmp/env",
        "/home/bob/my env",
    ):
        path = text.replace("~", str(home))
        assert resolve(home, text) == {path: path}
    (home / "env").symlink_to("/data/envs/shop")
    assert resolve(home, "~/env/") == dict.fromkeys(
        ("/data/envs/shop", f"{home}/env"), "/data/envs/shop"
    )


def test_drop_in_replaces_only_the_inaccessible_paths_that_it_needs():
    assert _write_drop_in({"/home/ann/my env": "/home/ann/my env"}) == [
        "[Service]",
        "ProtectHome=tmpfs",
        'BindReadOnlyPaths=-"/home/ann/my env"',
    ]
    assert _write_drop_in({"/mnt/env": "/mnt/env", "/home/ann/env": "/mnt/env"})[2:] == [
        "InaccessiblePaths=",
        "InaccessiblePaths=-/tmp -/var/tmp -/srv -/media",
        "TemporaryFileSystem=/mnt:ro",
        "BindReadOnlyPaths=-/mnt/env",
        "BindReadOnlyPaths=-/mnt/env:/home/ann/env",
    ]


def test_hidden_program_is_named_with_the_directory_that_it_needs(home):
    local, env, base = home / ".local/bin", home / "env", home / "conda"
    for file in (base / "bin/python", env / "bin/runner", local / "repair", home / ".local/fix.sh"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!{env}/bin/python\n" if file.name == "runner" else "")
        file.chmod(0o755)
    (env / "bin/python").symlink_to(base / "bin/python")
    for command, output, listed, words in [
        (f"{local}/repair", f"sh: 1: {local}/repair: not found", [], f"add {local} to"),
        (f"{local}/repair", f"cannot run {local}/repair: Permission denied", [], f"add {local} to"),
        (f"{local}/repair", f"cannot run {local}/repair: Permission denied", [local], ""),
        (f"tool {env}", f"tool: {env}: No such file or directory", [], f"add {env} to"),
        (f"cd {env}; bin/typo", f"sh: {env}/bin/typo: not found", [], ""),
        (f"{home}/.local/fix.sh", f"sh: {home}/.local/fix.sh: not found", [], "a directory of its own"),
        ("runner", "sh: 1: runner: not found", [env / "bin"], f"add {base} to"),
        ("repair -p", "bash: line 1: repair: command not found", [], f"add {local} to"),
        (
            "make test",
            "make: repair: No such file or directory\nmake: *** Error 127",
            [],
            f"add {local} to",
        ),
        (
            f". {env}/bin/runner",
            f"sh: 1: .: cannot open {env}/bin/runner: No such file",
            [],
            f"add {env} to",
        ),
        ("runner", "cannot run runner: No such file or directory", [env], f"add {base} to"),
        (
            "~/env/bin/python",
            "sh: 1: /tmp/edit/home/env/bin/python: not found",
            [env],
            "its absolute path",
        ),
        ("absent --all", "sh: 1: absent: not found", [], "absent: not found in the sandbox"),
        (f"{env}/bin/typo", f"sh: 1: {env}/bin/typo: not found", [], ""),
        ("make test", f"cat: {local}/repair: No such file or directory", [], ""),
        ("cat data.csv", "cat: data.csv: No such file or directory", [], ""),
        ("make test", "sh: 1: repair: not found\nran\n3 tests\n1 failed", [], ""),
    ]:
        why = explain_hidden(output, [("sh", "-c", command)], list(map(str, listed)), str(local))
        assert words in why if words else why == "", (command, why)


@pytest.mark.parametrize(
    ("file", "installed", "roots"),
    [
        ("src/shop/__init__.py", "import finder", [".", "src"]),
        ("src/__init__.py", "/home/ann/shop", ["."]),
        ("src/__init__.py", "/home/ann/shop/src", [".", "src"]),
        ("shop/__init__.py", "/home/ann/shop", [".", "src"]),
        (
            "libs/core/python/shop.py",
            "/home/ann/shop/libs/core/python",
            [".", "src", "libs/core/python"],
        ),
    ],
)
def test_copy_takes_the_place_of_an_editable_installation(tmp_path, file, installed, roots):
    code, pth = tmp_path / "copy", tmp_path / "env/lib/python3.12/site-packages/shop.pth"
    for path in (code / file, pth):
        path.parent.mkdir(parents=True)
        path.write_text(f"{installed}\n")
    assert list_import_roots(code, [str(tmp_path / "env")]) == [str(code / each) for each in roots]


def test_check_that_names_a_listed_environment_needs_no_pinned_python():
    for line, is_named in [
        ("/opt/env/bin/pytest", True),
        ("micromamba run -p /opt/env pytest", True),
        ("PATH=/opt/env/bin:$PATH pytest", True),
        ("WEIGHTS=/opt/env pytest", False),
        ("pytest", False),
    ]:
        assert _names_own_environment([("sh", "-c", line)], ["/opt/env"]) == is_named, line


def test_absolute_command_that_is_typed_as_one_word_gets_a_warning():
    for word, count in [("/opt/env/bin/python -m pytest", 1), ("/opt/my env/bin/pytest", 0)]:
        assert len(list(warn_of_command(SETTINGS["pulls.check"], [word]))) == count


async def test_each_version_that_a_fixer_tries_gets_the_directories_and_the_other_pythons():
    tried, blank = [], {"fixer": "test", "title": "", "reason": "", "check": ()}

    def remake(version, _is_older):
        return Fix(**blank, changes=(Change("requirements.txt", version.encode()),))

    async def run(fix):
        tried.append((fix.read_only, fix.other_pythons))
        return Checked(True, False, (), "versions: v2.0 v1.0")

    resolver = Resolver(command=("resolve",), remake=remake, first=True)
    fix = Fix(**blank, resolver=resolver, read_only={"/opt/env": "/opt/env"}, other_pythons=("3.12",))
    await choose_version(fix, run)
    assert tried == [(fix.read_only, fix.other_pythons)] * 3


@pytest.mark.parametrize(
    "name",
    [
        "huggingface/token",
        "shop/.env",
        ".aws/credentials",
        ".cargo/credentials.toml",
        ".docker/config.json",
    ],
)
def test_directory_with_a_credential_file_is_refused(tmp_path, name):
    file = tmp_path / name
    file.parent.mkdir()
    file.write_text("secret")
    with pytest.raises(Refused, match=f"cannot list {file.parent}, because its file '{file.name}' "):
        refuse_credentials(["/absent", str(file.parent)])


def test_ordinary_directories_are_allowed_until_one_gets_a_credential_file(tmp_path):
    names = "model/tokenizer.json model/config.json model/tokens.txt bin/env data/token/a shop/.env/pyvenv.cfg"
    for name in names.split():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("text")
    directories = [str(each) for each in tmp_path.rglob("*") if each.is_dir()]
    refuse_credentials(directories)
    (tmp_path / "model/token").write_text("secret")
    with pytest.raises(Refused, match="model, because its file 'token'"):
        refuse_credentials(directories)


def test_bubblewrap_gets_no_directory_that_it_cannot_reach(tmp_path):
    """It tolerates a missing directory, but no other error, such as a closed parent or this loop."""
    (loop := tmp_path / "loop").symlink_to(loop)
    assert _mount_read_only({str(loop): str(loop)}) == []
