"""Secrets that are recognised by their form.

Every match of a shape contains one of its needles. Looking for needles is cheap, so the expressions run only on the few
texts that may contain a secret.

Every repetition is possessive or bounded, so the time is linear in the length of the text. Tokens have no upper bound
and no word boundary at their end, because formats grow, and the rest of a longer token would stay in the text. Lower
bounds are short, because a message may have been cut inside a token.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache, lru_cache

Match = re.Match[str]
REDACTED = "[redacted]"
MASKED = "[masked]"  # It replaces a value that need not be a secret, but may describe a person.


def lazy_pattern(pattern: str) -> Callable[[], re.Pattern[str]]:
    """A function that returns the compiled `pattern`. It is compiled at the first call."""
    return cache(lambda: re.compile(pattern))


_UUID = lazy_pattern(r"\A[0-9a-fA-F]{8}-(?:[0-9a-fA-F]{4}-){3}[0-9a-fA-F]{12}\Z")
_KEY_WORD = lazy_pattern(r"key|psk|secret|private|swarm|seed|base16")
_HASH_WORD = lazy_pattern(r"(?:sha-?256|digest|checksum)\W{0,3}\Z")
# One quote, as shells and Python write it within other quotes: `'`, `\'`, `'\''`, `'"'"'`.
_QUOTE = r"(?>\$?(?:\\{0,3}[\"']){1,5})"
# The opening quote of a password, if it has one. Then `_ARGUMENT` may contain spaces.
_OPENING = rf"(?P<quote>{_QUOTE}(?![,\]}})]{{0,8}}+(?![^\s\"'])))?"
_ARGUMENT = r"(?(quote)(?>(?:[^\"'\\\n]|\\(?!\\{0,2}[\"']))+)|(?>(?:[^\s\"'\\]|\\(?!\\{0,2}[\"'\n]))+))"
_USER_OPTIONS = "-[A-Za-z]{0,8}?u|-U|--user|--proxy-user|-a"
_COMMAND_REST = r"[^\n]*+(?>(?:(?<=\\)\n[^\n]*+)*)"  # a backslash continues a line
_QUOTED_USER = lazy_pattern(  # bash puts both in quotes if the password has a space
    rf"(?P<name>\s(?:{_USER_OPTIONS}) '[^\s:\"'/]{{1,128}}+:)(?!//|\s)(?>(?:[^'\n]|'\\[!']'(?=[^\s']))+)(?=')"
)
_CURL_PASSWORD = lazy_pattern(
    rf"(?P<name>\s{_QUOTE}?(?:{_USER_OPTIONS})[ =]?{_QUOTE}?[^\s:\"'/]{{1,128}}+:(?!//){_OPENING}){_ARGUMENT}"
)
_MYSQL_PASSWORD = lazy_pattern(r"(?P<name>\s(?P<quote>\$?['\"])?-p)(?![\s\[])(?(quote)[^'\"\n]++|\S++)")

# The body of a key, reversed: its last line, whole lines, and what is left of its first line.
_REVERSED_GAP = r"(?>(?:[nrt]\\{1,3}|[\s\"',+]){1,4})"
_REVERSED_CHAR = r"(?:[A-Za-z0-9+/=](?!\\))"
_REVERSED_KEY = lazy_pattern(
    rf"{_REVERSED_GAP}(?>{_REVERSED_CHAR}+)(?>(?:{_REVERSED_GAP}(?>{_REVERSED_CHAR}{{16,}}))*)"
    rf"(?>(?:{_REVERSED_GAP}(?>{_REVERSED_CHAR}+))?)"
)

# These functions decide about a whole match. Expressions that did so would read a long text many times.


def _replace_key(match: Match) -> str:
    return f"{match['head']}{REDACTED}{match['tail'] or ''}"


def _replace_key_end(match: Match) -> str:
    """Nothing marks where the body begins, so it is read backwards from the end of the key."""
    before = match["before"]
    body = _REVERSED_KEY().match(before[::-1])
    if not body:
        return match[0]
    return f"{before[: len(before) - body.end()]}{REDACTED}{match['tail']}"


def _replace_jwt(match: Match) -> str:
    return REDACTED if "." in match[0] else match[0]


def _replace_with_digit(match: Match) -> str:
    return REDACTED if _has_digit(match[0]) else match[0]


def _replace_hex_key(match: Match) -> str:
    """64 hex digits are usually a hash. They are a key if the words before them say so."""
    before = match.string[max(0, match.start() - 48) : match.start()].lower()
    is_key = _KEY_WORD().search(before) and not _HASH_WORD().search(before)
    return REDACTED if is_key else match[0]


def _replace_bearer(match: Match) -> str:
    """`bearer of bad news` stays."""
    value = match["value"]
    is_token = len(value) >= 20 or _has_digit(value)
    return match["name"] + REDACTED if is_token else match[0]


def _replace_random(match: Match) -> str:
    """A word is random if it mixes letters and digits. A UUID is usually a name."""
    value = match["value"]
    is_mixed = _has_digit(value) and any(char.isalpha() for char in value)
    return match["name"] + REDACTED if is_mixed and not _UUID().match(value) else match[0]


def _replace_password(match: Match) -> str:
    """User and host help to find the bug, so they stay. A user that is a key goes."""
    user = match["user"]
    if REDACTED in user or _is_key(user):
        user = REDACTED
    return f"{match.string[match.start() : match.start('user')]}{user}:{REDACTED}@"


def _replace_user(match: Match) -> str:
    """A Sentry DSN begins with a key, and git prints a piece of a password there. `ssh://git@host` stays."""
    is_web = match.string.endswith(("http", "https"), 0, match.start())
    is_secret = _is_key(match["user"]) or (is_web and not match["user"].isalpha())
    return f"://{REDACTED}@" if is_secret else match[0]


def _replace_curl_password(match: Match) -> str:
    command = _QUOTED_USER().sub(rf"\g<name>{REDACTED}", match[0])
    return _CURL_PASSWORD().sub(rf"\g<name>{REDACTED}", command)


def _replace_mysql_password(match: Match) -> str:
    return _MYSQL_PASSWORD().sub(rf"\g<name>{REDACTED}", match[0])


def _password_option(programs: str, option: str) -> Shape:
    """The value of `option` in a line that names one of `programs`, which `|` separates."""
    value = lazy_pattern(
        rf"(\s{option}(?:[ =]|(?=\S{{0,64}}[A-Z0-9])){_OPENING})(?![\s\[\\]){_ARGUMENT}"
    )
    return Shape(
        programs, rf"(?:{programs}){_COMMAND_REST}", lambda line: value().sub(rf"\1{REDACTED}", line[0])
    )


def _is_key(user: str) -> bool:
    return len(user) >= 16 and _has_digit(user)


def _has_digit(text: str) -> bool:
    return any(char.isdigit() for char in text)


class Shape:
    """`needles`: texts in small letters, separated by `|`. Each match contains one of them.

    `replacement` is a template of `re.sub`, or a function of the match.
    """

    def __init__(
        self, needles: str, pattern: str, replacement: str | Callable[[Match], str] = REDACTED
    ) -> None:
        self.needles = needles.split("|")
        self.pattern = lazy_pattern(pattern)
        self.replacement = replacement


# between the lines of a key: also as escapes, or as the lines of a source file
_GAP = r"(?:\\{1,3}[nrt]|[\s\"',+])"
_PEM_LINE = rf"(?:(?>{_GAP}*)(?:(?:Proc-Type|DEK-Info|Comment|Version): [^\n\\]{{1,200}}|[A-Za-z0-9+/=]{{16,}}+))"
_PEM_REST = rf"(?:(?>{_GAP}*)[A-Za-z0-9+/=]{{1,76}}+(?=\s*+(?>(?:\\{{1,3}}[nr])*)(?:\Z|-)))"
_END = r"-----END [A-Z0-9 ]{0,40}PRIVATE KEY(?: BLOCK)?-----"
_IDENTIFIED = r"identified (?:with '?\w{1,32}+'? )?by"  # before a password in SQL
_GITHUB_TOKEN = r"gh[pousr]_[A-Za-z0-9._\-]{10,}+"  # noqa: S105  # This is a pattern.
_INVITATION_START = (
    # A hexadecimal id may end in ea1, so inside a word only a very long match counts.
    r"ea1_(?=[\w\-]{100})|(?:(?<![A-Za-z0-9])|(?<=\\[nrt])|(?<=%\w\w))ea1_(?=[\w\-]{40})"
    # The second form needs the encoded name of its first field, because a wider rule would rename other errors.
    r"|ea2_[g-j][aq6K]RuYW1l"
)

SHAPES: tuple[Shape, ...] = (
    # A whole key, or one whose end was cut off: then everything that still looks like its body.
    Shape(
        "private key",
        r"(?P<head>-----BEGIN [A-Z0-9 ]{0,40}PRIVATE KEY(?: BLOCK)?-----)(?>(?:\[redacted\])?)"
        rf"(?>{_PEM_LINE}*)(?>{_PEM_REST}?)(?>(?P<tail>(?>{_GAP}*){_END})?)",
        _replace_key,
    ),
    # A key whose beginning was cut off.
    Shape(
        "private key",
        rf"(?<![A-Za-z0-9+/=\s\"',\\])(?P<before>[A-Za-z0-9+/=\s\"',\\]++)(?P<tail>{_END})",
        _replace_key_end,
    ),
    # the same in base64, as in a kubeconfig
    Shape("ls0tls1crudjti", r"LS0tLS1CRUdJTi[A-Za-z0-9+/=_\-]*+"),
    Shape(
        "private-lines:",
        r"(?P<head>Private-Lines: \d{1,4}\s)(?>(?:\s*+[A-Za-z0-9+/=]{4,}+)+)(?P<tail>)",
        _replace_key,
    ),
    # These secrets share one shape, because the random part of an invitation may contain a prefix such as `ghp_`.
    # A separate shape would cut that invitation in two, and so give its error another name.
    Shape(
        "ghp_|gho_|ghu_|ghs_|ghr_|ea1_|ea2_",
        rf"{_GITHUB_TOKEN}|(?:{_INVITATION_START})(?>(?:{_GITHUB_TOKEN}|[\w\-])*)",
    ),
    Shape("github_pat_", r"github_pat_[A-Za-z0-9_]{10,}+"),
    Shape("glpat-|gldt-|glrt-|glptt-|glft-", r"gl(?:pat|dt|rt|ptt|ft)-[A-Za-z0-9_\-.]{10,}+"),
    Shape(
        "eyj",
        r"eyJ[A-Za-z0-9_\-]{8,}+(?>(?:\.[A-Za-z0-9_\-]{2,}+(?:\.[A-Za-z0-9_\-]*+){0,3})?)",
        _replace_jwt,
    ),
    Shape("akia|asia|abia|acca", r"(?<![A-Za-z0-9])(?:AKIA|ASIA|ABIA|ACCA)[A-Z0-9]{12,}+"),
    Shape("aiza", r"AIza[A-Za-z0-9_\-]{20,}+"),
    Shape("ya29.|gocspx-|1//0", r"(?:ya29\.|GOCSPX-|1//0)[A-Za-z0-9_\-.]{10,}+"),
    Shape("xox|xapp-|xwfp-", r"(?:xox[a-z]|xapp|xwfp)-[A-Za-z0-9\-]{8,}+"),
    Shape(
        "hooks.slack.com/",
        r"(hooks\.slack\.com/(?:services|workflows|triggers)/)[A-Za-z0-9/_\-]++",
        rf"\1{REDACTED}",
    ),
    Shape("/webhooks/", r"(discord(?:app)?\.com/api/webhooks/)\d{1,25}/[\w\-]++", rf"\1{REDACTED}"),
    Shape(".webhook.office.com/", r"(\.webhook\.office\.com/)[\w@/\-]++", rf"\1{REDACTED}"),
    Shape("_live_|_test_|whsec_", r"(?:[srp]k_(?:live|test)_|whsec_)[A-Za-z0-9+/=]{10,}+"),
    Shape("sk-", r"(?<![a-z])sk-[A-Za-z0-9_\-]{16,}+", _replace_with_digit),
    Shape("sk-ant-|sk-proj-", r"sk-(?:ant|proj)-[A-Za-z0-9_\-]{8,}+"),
    Shape("hf_|npm_|gsk_", r"(?<![a-z_])(?:hf|npm|gsk)_[A-Za-z0-9]{16,}+"),
    Shape("pypi-ag", r"pypi-Ag[A-Za-z0-9_\-]{10,}+"),
    Shape("dop_v1_|doo_v1_|dor_v1_", r"do[opr]_v1_[a-f0-9]{16,}+"),
    Shape("shpat_|shpca_|shppa_|shpss_", r"shp(?:at|ca|pa|ss)_[A-Fa-f0-9]{16,}+"),
    Shape("sg.", r"SG\.[A-Za-z0-9_\-]{16,}+\.[A-Za-z0-9_\-]{10,}+"),
    Shape("key-", r"(?<![A-Za-z0-9])key-[0-9a-f]{24,}+"),
    Shape("sk|dapi", r"(?<![A-Za-z0-9])(?:SK|dapi)[0-9a-f]{32}"),
    Shape("hvs.|hvb.|hvr.", r"hv[sbr]\.[A-Za-z0-9_\-]{16,}+"),
    Shape("dckr_pat_|rubygems_|lin_api_", r"(?:dckr_pat|rubygems|lin_api)_[A-Za-z0-9_\-]{12,}+"),
    Shape("glsa_|sntrys_|sntryu_|r8_", r"(?<![a-z])(?:glsa|sntry[su]|r8)_[A-Za-z0-9_=+/\-]{20,}+"),
    Shape(
        "pplx-|nvapi-|xai-|pul-|nrak-", r"(?<![A-Za-z])(?:pplx|nvapi|xai|pul|NRAK)-[A-Za-z0-9_\-]{16,}+"
    ),
    Shape("age-secret-key-1", r"AGE-SECRET-KEY-1[A-Z0-9]{10,}+"),
    Shape("sq0atp-|sq0csp-", r"sq0(?:atp|csp)-[A-Za-z0-9_\-]{10,}+"),
    Shape("dp.", r"(?<![a-z])dp\.(?:pt|st|ct|sa)\.[A-Za-z0-9.]{16,}+"),
    Shape(":aa", r"(?<!\d)\d{6,12}:AA[A-Za-z0-9_\-]{30,}+"),  # a Telegram bot
    # libp2p
    Shape(
        "caes|caas", r"(?<![A-Za-z0-9+/])(?:CAES[QI][A-Za-z0-9+/]{75,}+|CAAS[A-Za-z0-9+/]{300,}+)={0,2}"
    ),
    Shape(
        "/base16/|key|psk|secret|swarm|seed",
        r"(?<![0-9a-fA-F])(?:0x)?[0-9a-fA-F]{64}(?![0-9a-zA-Z])",
        _replace_hex_key,
    ),
    Shape("://", r"://(?P<user>[^\s/:@\"'<>?#\[\]]{0,256}+):?@", _replace_user),
    Shape(  # The user may be an e-mail address. The password ends at the last `@` before a host with a path.
        "://|\\/",  # PHP escapes the slashes in JSON
        r":(?:\\{0,4}/){2}(?!(?:git|(?<=ssh://)[\w.\-]{1,64}+)@[\w.\-]{1,253}+:[\w.\-]{1,100}+/)"
        r"(?P<user>(?>(?:\[redacted\]|[^\s/:\"'<>?#\[\]]){0,256})):(?!\d{1,5}\\{0,4}(?:[/?\s\"']|\Z))"
        r"(?=[^ \t-\r\"@]{0,256}+@)"
        r"(?:(?:(?!:\\{0,4}/\\{0,4}/|@[\w\-]{1,63}+\.[\w.\-:]{2,190}+/)[^\s\"']|(?<=\w)'(?=\w)){1,256}(?<!/)"
        r"|[^\s\"']{1,256}?)@",
        _replace_password,
    ),
    Shape(  # a shell has the password in quotes
        "://",
        rf"://(?P<user>[^\s/:\"'<>?#\[\]]{{0,256}}+):{_QUOTE}[^\"'\n]{{1,256}}+{_QUOTE}@",
        _replace_password,
    ),
    Shape(  # git and bash interrupt their quotes for `!` and `'`
        "://",
        r"://(?P<user>[^\s/:\"'<>?#\[\]]{0,256}+):(?>(?:[^\s\"'@]{0,256}+'\\[!']'){1,8})[^\s\"'@]{0,256}+@",
        _replace_password,
    ),
    Shape(  # a URL that `urlparse` has split
        "@",
        r"((?:netloc=|[\[(]'[a-z][a-z\d+]{1,32}+', )'[\w.\-%]{0,128}+:)(?!/)[^\s']{1,256}@(?!sha256:)",
        rf"\1{REDACTED}@",
    ),
    Shape(  # a proxy without a scheme
        "-x |--proxy ",
        r"(\s(?:-x|--proxy) '?[\w.\-]{1,128}+:)(?!//)[^\s\"'@]{1,256}+@",
        rf"\1{REDACTED}@",
    ),
    Shape(  # a program takes the beginning of the password in a URL for a port
        "integer value",
        r"(Port could not be cast to integer value as '"
        r"|invalid integer value \"(?=[^\s\"]{1,256}+\" for connection option \"port))"
        r"[^\s\"']++",
        rf"\1{REDACTED}",
    ),
    Shape(  # pydantic leaves out the middle of its input, and with it the name of a secret
        "input_value=",
        r"(input_value=[{\[(A-Z][^\n]{0,32}?\.\.\.)[^\n]{1,32}?(?=, input_type=)",
        rf"\1{REDACTED}",
    ),
    Shape("_auth", r"(:_auth(?:Token)?'? '?)[^\s'\"]++", rf"\1{REDACTED}"),  # npm config set
    Shape(  # a program takes a part of the password in a URL for a host or a port
        "nonnumeric port|base 10: |host name |resolve host",
        r"((?:nonnumeric port|base 10): '|host name \\{0,3}\"|resolve host: )[^\s\"']{1,256}@",
        rf"\1{REDACTED}@",
    ),
    Shape("> pass ", r"(?m)(^> PASS )[^\r\n]++", rf"\1{REDACTED}"),  # curl logs in to FTP
    # the address of a MySQL database in Go
    Shape(
        "@tcp(|@unix(",
        r":(?!//|@tcp|@unix)(?:[^\s:\"']{0,64}+:){0,2}[^\s:\"']{0,256}@(?=tcp\(|unix\()",
        f":{REDACTED}@",
    ),
    # ODBC and JDBC put a password in braces, so it looks like the placeholder of a template.
    Shape("pwd={|password={", r"(; ?(?i:pwd|password)=)\{(?>(?:[^}\n]|\}\})*)\}?", rf"\1{REDACTED}"),
    Shape("jdbc:oracle", r"(jdbc:oracle:\w{1,10}:[^/\s]{1,64})/[^@\s]{1,128}@", rf"\1/{REDACTED}@"),
    Shape(
        "bearer|basic",
        r"(?P<name>[bB](?<!\w.)(?i:earer|asic)(?:\s|%20|\+){1,3})(?P<value>[A-Za-z0-9._~+/=\-]{6,}+)",
        _replace_bearer,
    ),
    Shape(
        "token|key|secret|passw|passphrase",
        r"(?P<name>(?i:token|key|secret|passw(?:or)?d|passphrase)(?: is| was| of)?[ \t]{1,3}[\"'`]?)"
        r"(?P<value>[A-Za-z0-9_+/=.\-]{20,}+)",
        _replace_random,
    ),
    Shape(  # SQL in a quoted command, where a shell or Python has escaped its quotes
        "password |identified ",
        rf"((?i:password|{_IDENTIFIED}) (?:'\\''|'\"'\"'|\\{{1,3}}'))[^'\\\n]{{1,256}}+",
        rf"\1{REDACTED}",
    ),
    Shape(
        "passw|passphrase",
        r"(?P<name>[pP](?<!\w.)(?i:ass(?:word|wd|phrase))(?: is| was)?[ \t]{1,3})"
        r"(?P<quote>[\"'`])(?!\\'')[^\"'`\n]{1,256}(?P=quote)",
        rf"\g<name>\g<quote>{REDACTED}\g<quote>",
    ),
    Shape(  # a line of source code, as in the stack trace of a failed login
        "login(|auth(|password(",
        r"((?:(?:[lL]ogin|BasicAuth|DigestAuth)\([^,()\n]{1,128}+, ?|set_?[pP]assword\()b?)"
        r"(?P<quote>\\?[\"'])[^\"'\n]{1,256}?(?P=quote)",
        rf"\1\g<quote>{REDACTED}\g<quote>",
    ),
    # netrc
    Shape("login ", r"(login(?<!\wlogin)\s{1,4}\S{1,128}\s{1,4}password\s{1,4})\S++", rf"\1{REDACTED}"),
    Shape("curl|wget|http", rf"(?:\b|\\n)(?:curl|wget|https?)\b{_COMMAND_REST}", _replace_curl_password),
    Shape("mysql|mariadb", rf"(?:mysql|mariadb){_COMMAND_REST}", _replace_mysql_password),
    _password_option(" login |twine |mongo|7z ", "-p"),
    _password_option("redis-cli", "-a"),
    _password_option("sqlcmd|ipmitool|zip ", "-P"),
    _password_option("ldapsearch", "-w"),
    Shape(  # keytool, aws and smbclient, in a shell or in a list of arguments
        "storepass|keypass|aws_se|smbclient",
        r"((?:-storepass|-keypass|set[ ,'\"]{1,4}aws_(?:secret_access_key|session_token))[ ,'\"]{1,4}+"
        r"|-U[ ,'\"]{1,4}+[\w.\\/@]{1,64}+%)(?!\[)[^\s'\"]++",
        rf"\1{REDACTED}",
    ),
    Shape(  # a list of arguments as Java prints it, or as JSON inside JSON
        "--password|--token|--secret|--api-key",
        r"(--(?:password|token|secret|api-key)(?:, |\\\", ?\\\"))(?![\-\[])[^\s,\]\\]++(?=[,\]\\])",
        rf"\1{REDACTED}",
    ),
    # SQL
    Shape("identified ", rf"((?i:{_IDENTIFIED}) ')(?!\\''|\"')[^'\n]{{1,256}}+'", rf"\1{REDACTED}'"),
    Shape("identified ", r'(IDENTIFIED BY \\{0,3}")[^"\\\n]{1,256}+', rf"\1{REDACTED}"),
    Shape(
        "sshpass",
        r"(sshpass\s{1,3}-p\s{0,3})(?:'[^'\n]{1,256}+'\S*+|\S++)",
        rf"\1{REDACTED}",
    ),
    Shape(
        "sig=|signature=",
        r"(?P<name>[?&;](?:sig|Signature|X-Amz-Signature)=)[^&;\s\"'<>]{8,}+",
        rf"\g<name>{REDACTED}",
    ),
)


def _group_by_mark() -> dict[str, list[tuple[str, int]]]:
    """All needles, each with the index of its shape, by a rare character in them. Most texts lack most of these."""
    groups: dict[str, list[tuple[str, int]]] = {}
    for index, shape in enumerate(SHAPES):
        for needle in shape.needles:
            mark = next((mark for mark in "_-:=/." if mark in needle), "")
            groups.setdefault(mark, []).append((needle, index))
    return groups


_BY_MARK = _group_by_mark()


def find_shapes(lowered: str) -> list[Shape]:
    """The shapes that a text may contain. `lowered` is the text in small letters."""
    search = _search_cached if len(lowered) <= _CACHED_CHARS else _search_shapes
    return [SHAPES[index] for index in search(lowered)]


def _search_shapes(lowered: str) -> list[int]:
    found: set[int] = set()
    for mark, needles in _BY_MARK.items():
        if mark in lowered:
            found.update([index for needle, index in needles if needle in lowered])
    return sorted(found)


# The frames of a stack repeat the arguments that they pass on.
_search_cached = lru_cache(maxsize=64)(_search_shapes)
_CACHED_CHARS = 256


def hide_shapes(text: str, shapes: list[Shape]) -> str:
    """`text` without the secrets that have one of `shapes`."""
    for shape in shapes:
        text = shape.pattern().sub(shape.replacement, text)
    return text
