"""Secrets are removed, and everything else stays."""

import itertools
import json
import pprint
import random
import string
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base import limits
from aggregator.redact import (
    CUT,
    REDACTED,
    find_secret_values,
    hide_queries,
    home_to_tilde,
    make_private,
    make_private_in_steps,
    redact_command,
    redact_context,
    redact_context_in_steps,
    redact_environment,
    redact_lines,
    redact_strictly,
    redact_text,
    redact_value,
)
from aggregator.redact.assignments import is_secret_name
from tests.unit.secrets import FORMS, NAMES, SHAPES, VALUES, alnum, pem

BENIGN = [
    "KEYBOARD=us",
    "keyword: value",
    "keyword argument repeated: timeout",
    "author: Jane Doe",
    "GIT_AUTHOR_NAME is Jane",
    "tokenizer=bert-base-uncased",
    "tokenization: done in 3 s",
    "KeyError: 'id'",
    "KeyError: 'api_key'",
    "KeyError: user_id",
    "monkey=george, donkey: grey",
    "max_tokens=4096",
    "tokens: 512",
    "token_count=17, num_keys=3",
    "SyntaxError: Unexpected token: }",
    "Unexpected token < in JSON at position 0",
    "unexpected token: identifier",
    "InvalidTokenError: Signature has expired",
    "AuthenticationError: the server refused",
    "authentication: failed",
    "Access denied for user 'root'@'localhost' (using password: YES)",
    "password: required",
    "password=None",
    "token=${GITHUB_TOKEN}",
    "password: {{ vault.password }}",
    "token = get_token()",
    "api_key=os.environ['API_KEY']",
    "sorted(items, key=operator.itemgetter(1))",
    "the --token option is required",
    "unrecognized arguments: --token",
    "missing key: name",
    'duplicate key value violates unique constraint "users_pkey"',
    "primary_key=42 not found",
    "foreign_key: 17",
    "connect to https://example.org:8443/path?x=1",
    "ssh://git@github.com/o/r.git",
    "git+ssh://git@github.com:o/r.git@v1",
    "git+ssh://deploy@gitlab.com:team/repo.git@v1",
    "Invalid token: Token is expired",
    "auth: Basic authentication is not supported",
    "Unexpected token: { expected one of (a, b) at line 3",
    'Object identified by "orders/12"',
    "tokens_generated=12, AUTH_RATELIMIT=100, token_maxage=3600",
    "https://bob@example.org/x",
    "http://localhost:8080/a@b",
    "mail to bob@example.org failed",
    "commit 3b18e512dba79e4c8300dd08aeb37f8e728b8dad not found",
    "sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
    "550e8400-e29b-41d4-a716-446655440000 is no such order",
    "duplicate key 550e8400-e29b-41d4-a716-446655440000",
    "peer 12D3KooWGzh7sBTFkmhnkPVrPkWpWFAJDCEtFYvL6KFzSPeTrSyk left",
    "basic authentication is off",
    "bearer of bad news",
    "No module named 'secrets'",
    "task-management-system-with-2-parts",
    "risk-assessment-of-type-7b-is-pending",
    "a == b, c != d, e >= f",
    "token == expected",
    "File \"/srv/app/auth.py\", line 12, in check_token",
    "secretary: Jane",
    "invalid literal for int() with base 10: 'abc'",
    "[Errno 2] No such file or directory: '/etc/keys/none.pem'",
    "-----BEGIN CERTIFICATE-----",
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ0 bob",
    "2024-01-02T03:04:05Z INFO app.auth: login of 42 users",
    "cookies: 3",
    "secret: false",
    "private: true",
    "mysql -p",
    "python -u main.py:12",
    'http.Header{"Accept":[]string{"*/*"}}',
    "[{Name:DB_HOST Value:db} {Name:MAX_TOKENS Value:4096} {Name:USE_AUTH Value:true}]",
    "EnvVar{Name:DB_PASSWORD,Value:,ValueFrom:nil,}",
    '<add key="Theme" value="dark"/>',
    '<property name="timeout">30</property>',
    "cache.set(key=cache_key, value=rows)",
    "password: Optional[str] = None",
    'host: Optional[str] = "localhost"',
    'unknown key: url = "https://example.org"',
]  # fmt: skip

PLACES: dict[str, Callable[[str], str]] = {
    "text": lambda s: s,
    "log line": lambda s: (
        f"2024-01-02 03:04:05,678 ERROR app.db worker-3: could not connect ({s}) after 3 tries"
    ),
    "argument": lambda s: f"Command '['tool', '--flag', '{s}']' returned non-zero exit status 1.",
    "URL": lambda s: f"GET https://example.org/x?q=1&v={s} failed",
    "JSON": lambda s: json.dumps({"message": f"failed: {s}", "n": 1}),
}


def leaks(secret: str, text: str) -> bool:
    return secret in text or any(
        secret[i : i + 12] in text for i in range(0, max(0, len(secret) - 11), 4)
    )


@pytest.mark.long
@pytest.mark.parametrize("place", PLACES)
def test_secrets_of_every_shape_are_removed(place: str):
    for text, secret in SHAPES:
        redacted = redact_text(PLACES[place](text))
        assert not leaks(secret, redacted), redacted
        assert REDACTED in redacted


@pytest.mark.long
@pytest.mark.parametrize("name", NAMES)
def test_the_value_of_a_secret_name_is_removed(name: str):
    for form, value in itertools.product(FORMS, VALUES):
        redacted = redact_text(f"before {form.format(name=name, value=value)} after")
        assert value not in redacted, redacted
        assert name in redacted
        assert redacted.startswith("before ")
        assert redacted.endswith(" after")


def test_text_without_secrets_stays_as_it_is():
    assert [redact_text(text) for text in BENIGN] == BENIGN


# Pieces of secrets and of their surroundings, because random text hardly ever contains one.
MARKS = [
    "=",
    ": ",
    '"',
    "'",
    " ",
    "\n",
    "--",
    "://",
    "@",
    ":",
    "[",
    "]",
    "\\",
    "{",
    "}",
    ",",
    ";",
    "&",
    "<",
    ">",
    "</",
]
STARTS = [
    "Bearer ",
    "Basic ",
    "Authorization",
    "Cookie",
    "curl -u ",
    "mysql -p",
    "password",
    "%3D",
    "key",
    "()",
    "x",
]
PIECES = st.sampled_from(
    [*(text for text, _ in SHAPES), *NAMES, *VALUES, *MARKS, *STARTS, "[redacted]", pem()[-30:]]
)


@pytest.mark.long
@given(st.lists(PIECES | st.text(max_size=8), max_size=12).map("".join))
def test_redacting_twice_has_the_same_result(text: str):
    once = redact_text(text)
    assert redact_text(once) == once


@pytest.mark.long
@given(st.text(max_size=200))
def test_any_text_can_be_redacted(text: str):
    redact_text(text)


HEADERS = [
    ("401 for 'Authorization: Bearer ab12cd34'", "401 for 'Authorization: Bearer [redacted]'"),
    ('("Authorization: Basic ab12cd34=="), 3', '("Authorization: Basic [redacted]"), 3'),
    (r'{"sent": "Authorization: Token ab12cd34\"}"', r'{"sent": "Authorization: Token [redacted]\"}"'),
    ("Authorization: Bearer ab12'cd34 x", "Authorization: Bearer [redacted] x"),
]


def test_the_quote_around_a_header_stays():
    for text, redacted in HEADERS:
        assert redact_text(text) == redacted


def test_a_key_in_several_log_lines_is_removed():
    lines = ["before", *pem().splitlines(), "after it"]
    redacted = redact_lines(lines)
    assert len(redacted) == len(lines)
    assert (redacted[0], redacted[-1]) == ("before", "after it")
    assert not any(leaks(line, "\n".join(redacted)) for line in lines[2:-2])


def test_the_end_of_a_key_is_removed():
    lines = [*pem().splitlines()[4:], "after it"]
    redacted = redact_lines(lines)
    assert not any(leaks(line, "\n".join(redacted)) for line in lines[:-2])
    assert redacted[-1] == "after it"


def test_lines_after_a_key_without_an_end_stay():
    lines = [*pem().splitlines()[:4], "Traceback (most recent call last):", "ValueError: bad"]
    assert redact_lines(lines)[-2:] == lines[-2:]
    assert redact_text("\n".join(lines)).endswith("ValueError: bad")


COMMANDS: list[tuple[list[str], list[str]]] = [
    (["tool", "--password", "x"], ["tool", "--password", REDACTED]),
    (["tool", "--password=x y"], ["tool", "--password=" + REDACTED]),
    (["tool", "--api-key", "plain", "-v"], ["tool", "--api-key", REDACTED, "-v"]),
    (["/usr/bin/mysql", "-uroot", "-phunter"], ["/usr/bin/mysql", "-uroot", "-p" + REDACTED]),
    (["curl", "-u", "bob:pw", "https://x"], ["curl", "-u", "bob:" + REDACTED, "https://x"]),
    (["sudo", "curl", "-ubob:pw", "https://x"], ["sudo", "curl", "-ubob:" + REDACTED, "https://x"]),
    (
        ["docker", "exec", "db", "mysqldump", "-phunter"],
        ["docker", "exec", "db", "mysqldump", "-p" + REDACTED],
    ),
    (["sshpass", "-p", "pw", "ssh"], ["sshpass", "-p", REDACTED, "ssh"]),
    (["env", "TOKEN=abc", "tool"], ["env", "TOKEN=" + REDACTED, "tool"]),
    (["tar", "-p", "x", "--keyboard", "us"], ["tar", "-p", "x", "--keyboard", "us"]),
    ([], []),
]


def test_a_command_line_keeps_its_form_and_loses_its_secrets():
    for arguments, redacted in COMMANDS:
        assert redact_command(arguments) == redacted


def test_only_allowed_variables_stay():
    env = {
        "PATH": "/home/bob/bin:/usr/bin",
        "LANG": "C.UTF-8",
        "PYTHONPATH": "/srv/app",
        "HISTFILE": "/x",
        "PYTHON_KEYRING_BACKEND": "x",
        "API_TOKEN": "abc",
        "LC_ALL": "C",
    }
    assert redact_environment(env) == {
        "PATH": "~/bin:/usr/bin",
        "LANG": "C.UTF-8",
        "PYTHONPATH": "/srv/app",
        "LC_ALL": "C",
    }
    assert redact_environment(env, ["API_TOKEN", "HISTFILE", "P*"]).keys() == {
        "HISTFILE",
        "PATH",
        "PYTHONPATH",
    }


def test_a_variable_with_a_secret_name_never_leaves():
    for word in (
        "TOKEN",
        "SECRET",
        "PASSWORD",
        "KEY",
        "PASSPHRASE",
        "CREDENTIAL",
        "AUTH",
        "COOKIE",
        "DSN",
        "PRIVATE",
    ):
        names = [word, f"A_{word}", f"{word}_B", f"a{word.lower()}b"]
        assert redact_environment(dict.fromkeys(names, "x"), ["*"]) == {}
    assert redact_environment({"KEYBOARD": "us", "XKB_KEYWORD": "x"}, ["*"]).keys() == {
        "KEYBOARD",
        "XKB_KEYWORD",
    }


HOMES = [
    ("/home/bob/src/x.py", "~/src/x.py"),
    ('File "/Users/bob/x.py"', 'File "~/x.py"'),
    ("/root/x and /root", "~/x and ~"),
    (r"C:\Users\Bob Smith\x.py", r"~\x.py"),
    (r"'C:\\Users\\bob\\x.py'", r"'~\\x.py'"),
    ("file:///home/bob/x", "file://~/x"),
    ("/mnt/home/bob", "/mnt/home/bob"),
    ("/rootfs/x", "/rootfs/x"),
    ("https://example.org/home/bob", "https://example.org/home/bob"),
    ("a/home/b", "a/home/b"),
]


def test_home_directories_become_a_tilde():
    for text, replaced in HOMES:
        assert home_to_tilde(text) == replaced
    assert home_to_tilde("/srv/app/x /srv/app2", home="/srv/app") == "~/x /srv/app2"


def test_secrets_are_removed_from_maps_and_lists_at_every_level():
    value = {
        "user": "bob",
        "password": "x",
        "nested": [{"api_key": ["a", {"b": "c"}]}, "token=abc123", 7],
        "n": None,
    }
    assert redact_value(value) == {
        "user": "bob",
        "password": REDACTED,
        "nested": [{"api_key": [REDACTED, {"b": REDACTED}]}, "token=" + REDACTED, 7],
        "n": None,
    }


def test_value_with_a_secret_name_is_removed():
    assert redact_value("x", key="client_secret") == REDACTED
    assert redact_value(1234, key="pin_token") == REDACTED
    assert redact_value(4096, key="max_tokens") == 4096
    assert redact_value("Jane", key="author") == "Jane"


def test_arguments_in_a_list_are_a_command_line():
    assert redact_value(["tool", "--password", "x"]) == ["tool", "--password", REDACTED]


@pytest.mark.parametrize(
    "text",
    [
        "Command '('mysql', '-pZebra7Horse')' returned non-zero exit status 1.",
        '{"args":["mysql","--password","Zebra7Horse"]}',
        "spawnargs: [\n  'mysql',\n  '--password',\n  'Zebra7Horse'\n]",
        """JobError('backup', "Command '['mysql', '-pZebra7Horse']' failed")""",
        '[]string{"mysql", "-pZebra7Horse"}',
        """{"steps":[["'mysql'","'-pZebra7Horse'"]]}""",
    ],
)
def test_command_line_loses_its_password_however_a_language_prints_it(text: str):
    redacted = redact_text(text)
    assert "Zebra7Horse" not in redacted
    assert "mysql" in redacted
    assert redact_text(redacted) == redacted


@pytest.mark.parametrize(
    "text",
    [
        "['tool', '--out', PosixPath('/a'), '--password', 'Zebra7Horse']",
        "[PosixPath('/bin/mysql'), b'-pZebra7Horse']",
        "[tool, --password, Zebra7Horse]",
        r'"[\"tool\",\"--token\",\"Zebra7Horse\"]"',
        "docker login -u bob -p 'Zebra7Horse'",
    ],
)
def test_paths_and_quotes_in_a_command_line_do_not_protect_its_password(text: str):
    assert redact_text(text) == text.replace("Zebra7Horse", REDACTED)


@pytest.mark.long
@pytest.mark.parametrize(
    "command",
    [
        "redis-cli -a Zebra7Horse save",
        "mysql -u docker -pZebra7Horse db",
        "az login -u bob -p Zebra7Horse",
        "twine upload -p Zebra7Horse",
        "curl -su bob:Zebra7Horse host",
        "sshpass -pZebra7Horse ssh",
        "sqlcmd -U sa -P Zebra7Horse",
        "ldapsearch -w Zebra7Horse",
        "keytool -list -storepass Zebra7Horse",
        "smbclient //host/share -U bob%Zebra7Horse",
        "aws configure set aws_secret_access_key Zebra7Horse",
    ],
)
def test_short_option_loses_its_password_in_a_line_and_in_a_list(command: str):
    for text in (command, str(command.split())):
        assert redact_text(text) == text.replace("Zebra7Horse", REDACTED)


@pytest.mark.long
@pytest.mark.parametrize(
    "line",
    [
        'smtp.login("bob@example.com", "Zebra7Horse")',
        "get(url, HTTPBasicAuth(user, 'Zebra7Horse'))",
        r'{"line": "source.setPassword(\"Zebra7Horse\");"}',
        "login(request, user)",
        *(f"{name} = 'Zebra7Horse'" for name in ("creds", "db_cred", "pass1", "pw2", "pswd", "psw")),
        'config("DB_PASSWORD", default="Zebra7Horse")',
        "post(url, 'user%5Bpassword%5D=Zebra7Horse&remember=1')",
        'config("DB_PASSWORD", default="Zebra7Horse", cast=str)',
        'parser.add_argument("--password", type=str, default="Zebra7Horse", help="of the database")',
        'config.get("db.password", default=b"Zebra7Horse")',
        "failed to load creds: file not found",
        "credit = 'low'; passes = 'all'",
        'found = os.getenv("DB_PASSWORD") or "Zebra7Horse"',
        "connect(process.env.DB_PASSWORD ?? 'Zebra7Horse')",
        'found = os.getenv("DB_PASSWORD", "") or "Zebra7Horse"',
        r'{"line": "os.getenv(\"DB_PASSWORD\") or \"Zebra7Horse\""}',
        "ENV['DB_PASSWORD'] || 'Zebra7Horse'",
        "expected 'password' or 'token'",
        "form = {'user[password]': 'Zebra7Horse'}",
        "MultiDict([('user[password]', 'Zebra7Horse'), ('user[name]', 'bob')])",
    ],
)
def test_source_code_loses_its_password(line: str):
    assert redact_text(line) == line.replace("Zebra7Horse", REDACTED)


class Broken:
    def __repr__(self) -> str:
        raise RuntimeError("no")


def test_any_object_becomes_plain_data():
    given = {
        1: "one",
        "x": Broken(),
        "bytes": b"a",
        "nested": (1, {2.5}),
        "large": 2**64,
        "nan": float("nan"),
    }
    assert redact_value(given) == {
        "1": "one",
        "x": "<Broken that cannot be shown>",
        "bytes": "b'a'",
        "nested": [1, [2.5]],
        "large": str(2**64),
        "nan": "nan",
    }


def test_size_of_a_value_is_limited():
    deep: Any = "x"
    for _ in range(100):
        deep = [deep]
    assert str(redact_value(deep)) == "[" * (limits.DEPTH - 1) + "'[cut]'" + "]" * (limits.DEPTH - 1)
    assert len(redact_value("x" * 100_000)) == limits.CONTEXT_CHARS
    assert len(redact_value(list(range(10_000)))) == limits.CONTEXT_ITEMS + 1
    assert len(redact_value({str(i): i for i in range(10_000)})) == limits.CONTEXT_ITEMS + 1


def test_size_of_a_context_is_limited():
    endless: list[Any] = []
    endless += [endless] * 100
    many = {"many": [[{"a": 1, "b": 2}] * 150] * 150, "after": 1}
    large = {str(n): "word " * 800 for n in range(60)}
    for context in (many, large, {"endless": endless}):
        text = json.dumps(redact_context(context))
        assert CUT in text
        assert len(text) < limits.CONTEXT_ALL_CHARS + 20 * limits.CONTEXT_ALL_ITEMS


def test_a_context_names_no_home_directory():
    context = {"cwd": "/home/bob/x", "paths": ["/srv/app/y"]}
    assert redact_context(context, home="/srv/app") == {
        "cwd": "~/x",
        "paths": ["~/y"],
    }


def test_a_token_at_the_end_of_a_cut_text_is_removed():
    assert alnum(36)[:12] not in redact_text("x " + "gh" + "p_" + alnum(36)[:12])


def test_everyday_words_are_not_secret_names():
    for name in ("KEYBOARD", "keyword", "author", "tokenizer", "monkey", "secretary", "path", "bypass"):
        assert not is_secret_name(name)
    for name in ("KEY", "apiKey", "X-Auth", "authorization", "dbPass", "db_pass", "Set-Cookie", "dsn"):
        assert is_secret_name(name)


def test_map_after_a_secret_name_is_not_taken_for_a_placeholder() -> None:
    settings = {"secrets": {"db": "Zebra7Horse"}}
    for text in (repr(settings), json.dumps(settings, indent=2), json.dumps(json.dumps(settings))):
        assert "Zebra7Horse" not in redact_text(text)
    assert redact_text("password={password}") == "password={password}"


@pytest.mark.long
@pytest.mark.parametrize(
    "form",
    [
        "\x1b[36mpassword\x1b[0m=\x1b[35m%s\x1b[0m",
        "{ password: \x1b[32m'%s'\x1b[39m }",
        "dial app:%s@tcp(db:3306)/shop",
        "{'name': 'DB_PASSWORD', 'value': '%s'}",
        '{"name":"API_TOKEN","value":"%s"}',
        'Config { password: Some("%s") }',
        'password: str = "%s"',
        'const password: string = "%s";',
        'let password: &str = "%s";',
        'headers = [("x-api-key", "%s")]',
        '<property name="password" value="%s"/>',
        "- name: DB_PASSWORD\n  value: %s",
        "DB_PASS_PROD=%s",
        "Driver={ODBC Driver 18 for SQL Server};Server=tcp:db,1433;Uid=app;Pwd={%s};Encrypt=yes",
        "UID=app; PASSWORD={a;b}}c%s}",
        "PASSWORD         = %s",
        "Password:         %s",
        "basic_auth:\n  password: %s",
        'DB_PASSWORD=\nAPI_KEY="%s"',
        r"b'GET / HTTP/1.1\r\nAuthorization: Token %s\r\n'",
        r"b'GET / HTTP/1.1\r\nCookie: a=b; sid=%s\r\n'",
    ],
)
def test_formatting_does_not_protect_a_secret_from_redaction(form: str) -> None:
    redacted = redact_text(form % "Zebra7horse")
    assert "Zebra7horse" not in redacted
    assert redact_text(redacted) == redacted


@pytest.mark.long
@pytest.mark.parametrize(
    "form",
    [
        "[{Name:DB_PASSWORD Value:%s} {Name:PORT Value:80}]",
        "EnvVar{Name:DB_PASSWORD,Value:%s,ValueFrom:nil,}",
        'v1.EnvVar{Name:"DB_PASSWORD", Value:"%s", ValueFrom:(*v1.EnvVarSource)(nil)}',
        "[{'Name': 'DB_PASSWORD', 'Value': '%s'}]",
        r"{\"name\":\"DB_PASSWORD\",\"value\":\"%s\"}",
        '{"name"=>"DB_PASSWORD", "value"=>"%s"}',
        "[{name: DB_HOST, value: db}, {name: DB_PASSWORD, value: %s}]",
        "[{name=DB_HOST, value=db}, {name=DB_PASSWORD, value=%s}]",
        "env:[map[name:DB_HOST value:db] map[name:DB_PASSWORD value:%s]]",
        '<add key="DbPassword" value="%s"/>',
        '<property name="password">%s</property>',
        'password: Optional[str] = "%s"',
        'def connect(host, password: str="%s"):',
        'secret: str | None = "%s"',
        'API_KEY: typing.Final = "%s"',
        'password: SecretStr = SecretStr("%s")',
        'const TOKEN: &\'static str = "%s";',
        'val password: String? = "%s"',
        'var password string = "%s"',
        'if debug: password = "%s"',
        '["password"]=>\n      string(10) "%s"',
    ],
)
def test_entries_and_typed_lines_lose_only_their_secret(form: str) -> None:
    for secret in ("Zebra7horse", "zebrahorse", "zebra horse, 7}x"):
        assert redact_text(form % secret) == form % REDACTED
    assert redact_text(form % REDACTED) == form % REDACTED


@pytest.mark.long
@pytest.mark.parametrize(
    "form",
    [
        'http.Header{"X-Api-Key":[]string{"%s"}, "Accept":[]string{"*/*"}}',
        'http.Header{"Authorization":[]string{"Token %s"}, "Accept":[]string{"*/*"}}',
        r'http.Header{"Cookie":[]string{"state={\"a\":0}; sid=%s"}, "Accept":[]string{"*/*"}}',
        r"http.Header{\"Cookie\":[]string{\"sid=%s\"}, \"Accept\":[]string{\"*/*\"}}",
        """{ 'set-cookie': [ 'prefs={"a":1}', 'sid=%s; HttpOnly' ], 'Accept': '*/*' }""",
        '{"key":"DB_PASSWORD","value":"%s"}, {"Accept":"*/*"}',
        "{'ParameterKey': 'DBPassword', 'ParameterValue': '%s'}, {'Accept': '*/*'}",
        'name: DB_PASSWORD, value: a;token="%s", Accept: */*',
    ],
)
def test_header_lists_and_key_fields_lose_their_secret_and_keep_what_follows(form: str) -> None:
    redacted = redact_text(form % "Zebra7horse")
    assert "Zebra7horse" not in redacted
    assert redacted.endswith(form[form.index("Accept") :])
    assert redact_text(redacted) == redacted


def test_a_hidden_header_list_does_not_take_the_next_name_with_it() -> None:
    redacted = redact_text("""{"Cookie":[]string{"a=b"}} password='Zebra7horse'""")
    assert redacted == """{"Cookie":[redacted]} password='[redacted]'"""


@pytest.mark.long
@pytest.mark.parametrize(
    "form",
    [
        r"b'GET / HTTP/1.1\r\nAuthorization: Bearer %s\r\nX-Api-Key: %s\r\nHost: example.org'",
        r"b'GET / HTTP/1.1\\r\\nAuthorization: Bearer %s\\r\\nCookie: %s'",
        r"b'[default]\naws_access_key_id = %s\naws_secret_access_key = %s\nregion = eu'",
        r"'api_key: %s\ndb_password: %s'",
        r"""'token=%s\npassword = "%s"'""",
        '{"Name":"/prod/db/password","Value":"%s"} <add name="Smtp:Password" value="%s"/>',
    ],
)
def test_each_of_two_neighbouring_secrets_is_removed(form: str) -> None:
    clean = form % (REDACTED, REDACTED)
    assert redact_text(form % ("Zebra7horse", "Otter9mouse")) == clean
    assert redact_text(clean) == clean


@pytest.mark.parametrize("password", ["xq(Yv7)kd_Lm", "<Zr4w!pe", "{aB3$k=9%q", "a&Bc=7>xK]2q"])
def test_generated_password_in_a_variable_is_removed_with_its_punctuation(password: str) -> None:
    assert redact_text(f"env DB_PASSWORD={password} ./run") == f"env DB_PASSWORD={REDACTED} ./run"


@pytest.mark.long
@pytest.mark.parametrize(
    "password", ["k(Zebra7q", "=cRh%hcF8zk$", "&K60Re3=o1OC6b", "Wq)6x=X-+J4T:", "<Ecf!gDYKH"]
)
@pytest.mark.parametrize(
    "form", ["user=app password=%s dbname=x", "tool --password %s -v", "a:%s@tcp(db)/x"]
)
def test_generated_password_is_removed_even_if_it_looks_like_code(form: str, password: str) -> None:
    assert redact_text(form % password) == form % REDACTED


@pytest.mark.parametrize(
    "form",
    [
        '{"password": String("%s"), "user": "kept"}',
        "Config(password=Secret(value='%s'), user='kept')",
        "{'password': bytearray(b'%s'), 'user': 'kept'}",
        "{'cookies': ImmutableMultiDict([('sid', '%s')]), 'user': 'kept'}",
        "{ secrets: Map(1) { 'db' => '%s' }, user: 'kept' }",
        "{ cookies: [Object: null prototype] { sid: '%s' }, user: 'kept' }",
        "{ credentials: Login { value: '%s' }, user: 'kept' }",
        "Config[password=Optional[%s], user=kept]",
        'Config {\n    password: Some(\n        "%s",\n    ),\n    user: "kept",\n}',
    ],
)
def test_object_under_a_secret_name_is_removed(form: str) -> None:
    clean = "\n".join(redact_lines((form % "Zebra7horse").splitlines()))
    assert "Zebra" not in clean
    assert "kept" in clean


def test_variable_that_names_a_header_does_not_count_as_a_secret() -> None:
    known = find_secret_values({"API_KEY_FIELD": "X-Api-Key"})
    assert make_private("X-Api-Key: Zebra7horse", known=known) == f"X-Api-Key: {REDACTED}"


@pytest.mark.parametrize("value", ['"Zebra7horse"', "Otter9mouse,Zebra7horse", "admin:Zebra7horse"])
def test_part_of_a_secret_variable_is_removed(value: str) -> None:
    known = find_secret_values({"API_KEYS": value})
    assert make_private("refused Zebra7horse", known=known) == f"refused {REDACTED}"


@pytest.mark.parametrize("name", ["X-Api-Key", b"authorization", "'Set-Cookie'"])
def test_secret_header_in_a_list_of_pairs_loses_its_value(name: object) -> None:
    secret, plain = redact_value([(name, "Zebra7horse"), ("Content-Type", "text/plain")])
    assert (secret[1], plain[1]) == (REDACTED, "text/plain")


def test_items_of_a_secret_section_are_removed_even_without_indentation() -> None:
    lines = ["db_passwords:", "- Zebra7horse", "hosts:", "- db"]
    assert redact_lines(lines)[1:] == [REDACTED, "hosts:", "- db"]


def test_header_in_a_variable_of_a_sentry_sdk_loses_its_value() -> None:
    form = """[["b'host'","b'shop'"],["b'cookie'","b'%s'"]]"""
    assert redact_text(form % "sid=Zebra7horse") == form % REDACTED


@pytest.mark.parametrize(
    "form",
    [
        """[(b'cookie', b'g_state={"i":0}; sid=%s'), (b'host', b'shop')]""",
        "[(b'cookie', b'sid=%s; _ga=…",
        '[["X-Api-Key", "%s"]]',
    ],
)
def test_header_in_a_pair_is_removed_even_with_quotes_or_without_its_end(form: str) -> None:
    assert "Zebra" not in redact_text(form % "Zebra7horse")


def test_error_after_a_secret_name_keeps_its_reason() -> None:
    assert "Permission denied" in redact_text("cannot read secret: OSError(13, 'Permission denied')")


@pytest.mark.parametrize(
    "form",
    [
        "SMTP_PASS_PROD=%s",
        "MYSQL_PASS2=%s",
        "['redis-server', '--requirepass', '%s']",
        "bindpw=%s",
        "url = ['postgres', 'app:%s@db:5432', '/shop', '']",
        "SplitResult(scheme='redis', netloc=':%s@cache', path='')",
    ],
)
def test_password_with_a_rarer_name_or_in_a_split_url_is_removed(form: str) -> None:
    assert redact_text(form % "Zebra7horse") == form % REDACTED


@pytest.mark.parametrize("before", ["x\\n", "join%20"])
def test_invitation_after_an_escape_is_removed(before: str) -> None:
    assert redact_text(f"{before}ea1_{'aB3' * 20}") == before + REDACTED


@pytest.mark.parametrize("before", ["join\\x00", "\\u003d", "%253D"])
def test_whole_invitation_is_removed_after_any_text(before: str) -> None:
    assert redact_text(f"{before}ea1_{'aB3' * 60}") == before + REDACTED


def test_image_and_path_in_a_command_are_not_taken_for_a_split_url() -> None:
    for text in ("['docker', 'python:3.12@sha256:ab12']", "['scp', 'backup:/data/a@b.txt']"):
        assert redact_text(text) == text


def test_entry_in_a_variable_of_a_sentry_sdk_loses_its_value() -> None:
    assert "Zebra" not in redact_text("""[{"name":"'DB_PASSWORD'","value":"'Zebra7horse'"}]""")


def test_mark_after_an_escape_character_is_not_taken_for_a_colour() -> None:
    assert redact_text(f"\x1b{REDACTED}") == f"\x1b{REDACTED}"


def test_token_before_an_empty_password_is_removed() -> None:
    assert "Zq8v" not in redact_text(f"https://{'Zq8vT3mKp9Lw2xRb' * 2}:@pypi.fury.io/acme/")


@pytest.mark.parametrize(
    ("label", "field"), [("name", "value"), ("key", "value"), ("ParameterKey", "ParameterValue")]
)
def test_map_loses_the_value_that_another_item_calls_secret(label: str, field: str) -> None:
    entries = [{label: name, "Type": "String", field: "zebra"} for name in ("/db/password", "DB_HOST")]
    assert [entry[field] for entry in redact_value(entries)] == [REDACTED, "zebra"]


def test_secret_list_is_removed_from_all_of_its_lines() -> None:
    lines = [
        "  'set-cookie': [",
        "    'sid=Zebra7horse; Path=/',",
        "    'b=c'",
        "  ],",
        "  vary: [",
        "    'Origin'",
    ]
    redacted = redact_lines(lines)
    assert redacted[1:] == [REDACTED, REDACTED, *lines[3:]]


def test_value_on_the_line_after_its_secret_name_is_removed() -> None:
    lines = [
        '  "ParameterKey": "DBPassword",',
        '  "ParameterValue": "zebra"',
        "- name: HOST",
        "  value: db",
    ]
    assert redact_lines(lines)[1:] == [f'  "ParameterValue": {REDACTED}', *lines[2:]]


@pytest.mark.parametrize(
    "form",
    [
        'Cookie: theme="dark"; sid=%s',
        "API_KEYS=[Abcdefgh123 %s]",
        "API_KEYS=(Abcdefgh123 %s)",
        'Cookie: state={"a":0}; sid=%s',
        "{'Name': '/db/password', 'Type': 'SecureString', 'Value': '%s'}",
    ],
)
def test_secret_at_the_end_of_a_longer_value_is_removed(form: str) -> None:
    assert "Zebra" not in redact_text(form % "Zebra7horse")


def test_notification_settings_never_leave_the_process() -> None:
    assert not redact_environment({"AGGREGATOR_NOTIFY_WEBHOOK": "https://chat.example.com/hooks/x7"})


@pytest.mark.long
@pytest.mark.parametrize(
    "alphabet",
    [
        string.ascii_letters + string.digits,
        string.ascii_letters + string.digits + "+/",
        string.ascii_letters + string.digits + "-_",
        string.ascii_letters + string.digits + "!@#$%^&*",
        string.ascii_lowercase + string.digits,
        string.ascii_uppercase + "234567",
        "0123456789abcdef",
    ],
)
def test_strict_redaction_removes_random_keys_that_have_no_name(alphabet: str) -> None:
    chance = random.Random(1)
    keys = ["".join(chance.choices(alphabet, k=32)) for _ in range(1_000)]
    left = [redact_strictly(f"Duplicate entry '{key}'").replace(REDACTED, "") for key in keys]
    assert sum(len(text) > len("Duplicate entry ''") + 16 for text in left) <= 20


def test_strict_redaction_keeps_the_beginning_of_hashes_and_uuids() -> None:
    text = "commit 9c6fa8a7d41b0e2f55c3a1908be7d6420f1c3b5e, job 3f2a9c1e-77b0-4abc-face-0123456789ab"
    assert redact_strictly(text) == "commit 9c6fa8a…, job 3f2a9c1…"


def test_strict_redaction_keeps_names_that_explain_an_error() -> None:
    text = """
        meta-llama/Llama-3.1-8B-Instruct cpython-311-x86_64-linux-gnu.so 2026-12-26T01:02:03Z 1766711000123456789
        CUBLAS_STATUS_NOT_INITIALIZED cudaErrorMemoryAllocation EADDRNOTAVAIL HTTPSConnectionPool 0x00007f3a9c2b1d40
        TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 H100-SXM5-80GB %Y-%m-%dT%H:%M:%S%z python3.11/site-packages/urllib3/util
        /ip4/10.0.0.1/tcp/4001/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp
        /ipfs/QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG xxxxxxxxxxxxxxxxxxxxxxxx aaaaaaaaaaaaaaaaaaaaaaaa
    """
    assert redact_strictly(text) == text


def test_secrets_of_the_environment_are_found_in_the_forms_that_programs_print() -> None:
    variables = {
        "DB_PASSWORD": "Summer\\2026!",
        "WALLET_MNEMONIC": "correct horse battery staple",
        "DATABASE_URL": "postgres://app:winter%402026@db/shop",
    }
    assert set(find_secret_values(variables)) == {
        *("Summer\\2026!", "Summer\\\\2026!", "Summer%5C2026%21", "Summer%5C2026!"),
        *(r"Summer\2026'\!'", r"Summer\\2026\!"),
        *("correct horse battery staple", "correct%20horse%20battery%20staple"),
        *("correct+horse+battery+staple", r"correct\ horse\ battery\ staple"),
        *("winter@2026", "winter%402026", "winter%25402026"),
    }


def test_ordinary_values_of_variables_are_not_taken_for_secrets() -> None:
    variables = {
        "POSTGRES_PASSWORD": "postgres",
        "API_KEY": "a1",
        "PWD": "/srv/my shop",
        "OLDPWD": "/srv/shop2",
        "SSH_AUTH_SOCK": "/tmp/ssh-Xk2/agent.17",
        "AUTH_USER_MODEL": "accounts.User",
        "AUTH_URL": "https://login.example.com/v2",
        "PRIVATE_IP": "10.20.30.40",
        "TOKEN_FILE": "secrets/token.txt",
        "RELEASE": "2026.12-rc1",
    }
    assert find_secret_values(variables) == []


@pytest.mark.parametrize(
    ("url", "printed"),
    [
        ("postgres://app:P@ssw0rd2024!@db.internal/shop", 'host name "ssw0rd2024!@db.internal"'),
        ("postgres://app:Wint3r-Garden/77@db:5432/shop", 'invalid integer value "Wint3r-Garden"'),
        ("http://bob:Wint3rGarden#77@proxy:3128", "Failed to parse: Wint3rGarden"),
        ("host=db user=app password=Wint3rGarden", "cannot use Wint3rGarden"),
        ('{"username": "app", "password": "Wint3rGarden"}', "cannot use Wint3rGarden"),
        ("postgres://db/shop?user=app&password=Wint3rGarden", "cannot use Wint3rGarden"),
    ],
)
def test_password_in_a_connection_string_is_removed_even_in_pieces(url: str, printed: str) -> None:
    redacted = make_private(printed, known=find_secret_values({"DATABASE_URL": url}))
    assert "ssw0rd" not in redacted
    assert "Wint3r" not in redacted


@pytest.mark.parametrize(
    "form",
    [
        "+ curl -sSfu 'admin:%s' http://db/",
        "+ curl -fsSL '-uadmin:%s' http://db/",
        "Command '['curl', '-fsu', 'admin:%s', 'http://db/']' returned non-zero exit status 7.",
    ],
)
def test_password_of_curl_is_removed_after_grouped_options(form: str) -> None:
    assert redact_text(form % "Summer2024!") == form % REDACTED


@pytest.mark.parametrize("form", ["+ export 'SMTP_PASSWORD=%s' A=1", "+ export SMTP_PASSWORD=%s\n+ ls"])
def test_password_with_spaces_is_removed_from_the_trace_of_a_shell(form: str) -> None:
    assert redact_text(form % "abcd efgh ijkl") == form % REDACTED


@pytest.mark.long
@pytest.mark.parametrize(
    "form",
    [
        "+ mysqldump -u root '-p%s' shop",
        "spawnargs: [ '-u', 'root', '-p%s', 'shop' ],",
        "+ curl -U bob:%s http://db/",
        "+ docker login -uadmin -p%s registry",
        "Command '['mongodump', '-p%s']' failed",
        "curl -sS -u admin:'%s' http://db/",
        r"+ ssh db 'curl -u '\''admin:%s'\'' http://db/'",
        r"+ ssh db 'redis-cli -a '\''%s'\'' ping'",
        r"""Command '['sh', '-c', 'curl -H "A: b" -u \'admin:%s\' http://db/']' failed""",
        "+ DB_PASSWORD='%s' ls",
        "+ PGPASSWORD=$'%s' psql",
        r"+ psql -c 'ALTER USER app WITH PASSWORD '\''%s'\'''",
        r"+ mysql -e 'CREATE USER app IDENTIFIED BY '\''%s'\'''",
        r"""psql -c 'ALTER USER app PASSWORD '"'"'%s'"'"''""",
        r"""Command '['psql', '-c', 'ALTER USER "app" PASSWORD \'%s\'']' failed""",
    ],
)
def test_quotes_of_a_shell_do_not_protect_a_password(form: str) -> None:
    assert redact_text(form % "Summer2024!") == form % REDACTED


@pytest.mark.long
@pytest.mark.parametrize(
    ("text", "kept"),
    [
        ("psql postgres://app:'Summer 2024!'@db/shop", "postgres://app:[redacted]@db/shop"),
        ("psql postgres://app:2024#Summer@db/shop", "postgres://app:[redacted]@db/shop"),
        ("InvalidURL: nonnumeric port: 'Summer2024@localhost'", "@localhost'"),
        ('could not translate host name "Summer2024@db" to address', '@db" to address'),
        ("invalid literal for int() with base 10: 'Summer2024@db'", "@db'"),
        ("fatal: unable to access 'http://2024Summer@db/x/'", "@db/x/'"),
        (r'{"body": "{\"password\": \"a\\\"\\u00fcSummer\", \"id\": 7}"}', r'\", \"id\": 7}"}'),
        (
            "input_value={'host': 'db.example.com'...word': 'Summer2024shop'}, input_type=dict]",
            "db.example",
        ),
        (r"trace: run_command: git remote-http 'http://bob:Summer'\!'@db/x'", "bob:[redacted]@db/x"),
        ("+ curl -u 'admin:a warm Summer' http://db/", "' http://db/"),
        (r"+ curl -u 'admin:I'\''mSummer' http://db/", "' http://db/"),
        ("+ sshpass -p 'a warm Summer' ssh db", " ssh db"),
        ("+ local 'db_password=a warm Summer'", "db_password="),
        ("./.env: line 1: `DB_PASSWORD=Summer(2024shop'", "DB_PASSWORD="),
        ("+ docker login -p ')Summer2024' registry", "' registry"),
        ("Port could not be cast to integer value as 'Summer2024'", "Port could"),
        ('invalid integer value "Summer2024" for connection option "port"', 'option "port"'),
        ("+ curl -x bob:Summer2024@proxy:3128 http://db/", "@proxy:3128"),
        ("+ npm config set //registry/:_authToken Summer2024", "_authToken"),
        (r"+ mysql $'-p\303\274Summer' shop", "' shop"),
        ("+ 7z a -pSummer2024 backup", " backup"),
        ("Could not resolve host: Summer2024@db", "@db"),
        ("> USER bob\n> PASS Summer2024\n< 530", "> USER bob\n> PASS [redacted]\n< 530"),
        (r"+ DB_PASSWORD='I'\''mSummer' ls", "' ls"),
        ("+ gpg '--passphrase=a warm Summer' -d", "' -d"),
        ("curl -u 'admin:Summer' -u admin:'a Summer' http://db/", "' http://db/"),
        ("curl -sS \\\n  -u admin:Summer2024 \\\n  http://db/", " \\\n  http://db/"),
        ("mysqldump \\\n  -u root \\\n  -pSummer2024 shop\nls -a dir", "\nls -a dir"),
    ],
)
def test_password_is_removed_from_a_message_and_from_its_lines(text: str, kept: str) -> None:
    for redacted in (redact_text(text), "\n".join(redact_lines(text.splitlines()))):
        assert "Summer" not in redacted
        assert kept in redacted


@pytest.mark.parametrize(
    ("secret", "printed"),
    [
        ("Summer2024!^", "Summer2024!%5E"),
        ("Summer2024!#", "Summer2024!%23"),
        ("Grüße2024", r"Gr\303\274\303\237e2024"),
    ],
)
def test_secret_of_the_environment_is_removed_in_each_encoding(secret: str, printed: str) -> None:
    assert make_private(printed, known=find_secret_values({"DB_PASSWORD": secret})) == REDACTED


@pytest.mark.parametrize(
    "text",
    [
        "botocore.errorfactory.NoSuchKey: An error occurred",
        "InvalidToken: Signature did not match",
        "AuthenticationFailed: User not found",
        "Unauthorized: 401 Unauthorized: The server could not verify",
    ],
)
def test_sentence_after_the_name_of_a_failure_keeps_its_first_word(text: str) -> None:
    assert redact_text(text) == text


@pytest.mark.parametrize(
    "text", ["InvalidToken: Summer2024", "InvalidPassword: Summer", "NotionToken: Summer"]
)
def test_secret_after_a_name_like_that_of_a_failure_is_removed(text: str) -> None:
    assert "Summer" not in redact_text(text)


def test_passphrase_that_pprint_wraps_is_removed_from_a_message() -> None:
    text = pprint.pformat({"password": "a warm and sunny Summer", "user": "bob"}, width=30)
    assert redact_text(text) == "{'password': '[redacted]',\n 'user': 'bob'}"


@pytest.mark.long
def test_text_with_many_secrets_is_redacted_in_many_steps() -> None:
    text = "pw=Summer " * 400
    assert len(list(make_private_in_steps(text))) >= 400
    assert len(list(redact_context_in_steps({"note": text}))) >= 400


def test_text_with_many_secret_names_but_no_secrets_is_read_in_many_steps() -> None:
    assert len(list(make_private_in_steps("key: none " * 400))) >= 400


@pytest.mark.parametrize(
    "name",
    ["ADMIN_PASSWORD", "MINIO_SECRET_KEY", "accountPassword", "index_password", "SSHPASS", "rootpw"],
)
def test_password_of_digits_is_not_taken_for_a_quantity(name: str) -> None:
    assert redact_text(f"+ {name}=48151623") == f"+ {name}={REDACTED}"
    assert redact_value({name: 48151623}) == {name: REDACTED}
    assert find_secret_values({name: "48151623"}) == ["48151623"]


def test_quantities_and_other_names_that_end_in_pass_keep_their_values() -> None:
    for name in (
        "maxTokenAge",
        "PASSWORD_MIN_LENGTH",
        "keylen",
        "token_expires_in",
        "BYPASS",
        "GIT_ASKPASS",
    ):
        assert redact_text(f"{name}=86400000") == f"{name}=86400000"
        assert not find_secret_values({name: "86400000"})


@pytest.mark.long
@pytest.mark.parametrize(
    ("form", "secret"),
    [
        ("smtp://me@example.com:SECRET@smtp.example.com:587", "My#Summer/24"),
        ("smtp://me@example.com:SECRET@smtp.example.com:587", "a@Summer24"),
        ("postgres://app:SECRET@db/shop", "P@ss#Summer24"),
        ("postgres://app:SECRET@db/shop", "it'sSummer24"),
        ("redis://:SECRET@one,redis://:SECRET@two", "Summer24"),
        ("https://bob:SECRET@registry/@shop/cart", "Summer24"),
        ("{'secrets': SECRET, 'port': 25}", "{'db': {'user': 'a}'}, 'smtp': 'Summer24'}"),
        ("tokens: SECRET in use", '[]string{"a]", "Summer24"}'),
        ("ALTER USER app IDENTIFIED WITH mysql_native_password BY 'SECRET';", "Summer24"),
        ('CREATE USER app IDENTIFIED BY "SECRET";', "Summer24"),
        ("CREATE LOGIN app WITH PASSWORD = N'SECRET';", "Summer24"),
        ('<wsse:Password Type="PasswordText">SECRET</wsse:Password>', "Summer24"),
        ("<Login password=SECRET> failed", "a>Summer24"),
        ("postgresql://app:SECRET@db/shop", "k<Summer>24"),
        ("smtp://git@example.com:SECRET@smtp.example.com", "Summer24"),
        (r'{"url":"postgres:\/\/app:SECRET@db\/shop"}', "Summer24"),
        ("{ secrets: SECRET }", "{ db: 'Summer24' }"),
        ("Config(secrets=SECRET)", "{db=Summer24, smtp=x}"),
        ("psql 'password='\"'\"'SECRET'\"'\"''", "Summer24"),
        (r"send: b'Host: shop\nAuthorization: token SECRET\nAccept: */*'", "Summer24"),
        (r"host: db\npass: SECRET", "Summer24"),
        (r"cd /tmp\ncurl -u app:SECRET shop", "Summer24"),
        ('{"password": "SECRET"}', "<Summer24"),
        ('{"password": "SECRET"}', "{Summer24"),
        ("{ secret: 'SECRET', resave: false }", "Summer"),
        ("app:SECRET@tcp(db:3306)/shop", "Summer:24"),
        ("host=db password=SECRET dbname=shop", "k(Summer#24"),
        ("git+https://ci:SECRET@github.com/acme/shop.git@v1", "Summer24"),
        ("X-Auth-Token: Bearer SECRET was refused", "Summer"),
        ("define( 'DB_PASSWORD', 'SECRET' );", "Summer24"),
        ('settings.put("password","SECRET");', "Summer24"),
    ],
)
def test_marks_around_and_in_a_secret_do_not_protect_it(form: str, secret: str) -> None:
    assert redact_text(form.replace("SECRET", secret)) == form.replace("SECRET", REDACTED)


def test_name_after_a_scheme_is_not_taken_for_its_token() -> None:
    assert "Summer" not in redact_text('auth=Basic password="warm Summer"')


def test_colours_of_tput_and_escaped_colours_do_not_separate_a_name_from_its_value() -> None:
    for text in ("\x1b[1mpassword\x1b(B\x1b[m=Summer24", r"\x1b[36mpassword\x1b[0m=\x1b[35mSummer24"):
        assert redact_text(text) == f"password={REDACTED}"


def test_question_mark_in_a_password_does_not_begin_a_query() -> None:
    line = hide_queries("postgres://app:Summer?a=b@db/shop?user=ann")
    assert redact_text(line) == f"postgres://app:{REDACTED}@db/shop?…"


def test_each_line_of_a_secret_in_the_environment_is_removed() -> None:
    known = find_secret_values({"SIGNING_KEY": "Summer2024\nWinter2025\n"})
    assert make_private("Winter2025", known=known) == REDACTED


def test_key_in_the_environment_does_not_protect_another_key() -> None:
    own, other = (
        f"-----BEGIN PRIVATE KEY-----\n{each * 32}\n-----END PRIVATE KEY-----" for each in ("a1", "b2")
    )
    assert "b2" not in make_private(other, known=find_secret_values({"TLS_KEY": own}))


def test_key_is_removed_from_lines_with_a_prefix() -> None:
    key = ["-----BEGIN PRIVATE KEY-----", "b2" * 32, "b2b2b2==", "-----END PRIVATE KEY-----"]
    assert "b2" not in str(redact_lines([f"web-1  | {line}" for line in key]))


def test_section_of_yaml_with_secrets_is_removed_from_its_lines() -> None:
    assert redact_lines(["secrets:", "  db: Summer24", "port: 25"]) == ["secrets:", REDACTED, "port: 25"]


def test_sentence_about_secrets_is_not_taken_for_a_section() -> None:
    lines = ["Could not load credentials:", "  permission denied"]
    assert redact_lines(lines) == lines


def test_query_with_an_email_address_is_not_taken_for_a_password() -> None:
    for start in ('{"url":"https://shop","path":"/reset', "http://[::1]:8000/reset", "https://shop"):
        assert hide_queries(f"{start}?t=12:30&email=ann@example.org") == f"{start}?…"
