"""Puts lines into each wrapper. `who` is a number for the source, and `at` a time with a zone."""

import json


def iso(at, digits=9):
    text = at.isoformat(timespec="seconds")
    return f"{text[:19]}{'.' * bool(digits)}{f'{at.microsecond:06}321'[:digits]}{text[19:]}".replace(
        "+00:00", "Z"
    )


def docker(line, who, at, size=16_384):
    text = line + "\n"
    parts = [text[start : start + size] for start in range(0, len(text), size)]
    return [json.dumps({"log": part, "stream": "stderr", "time": iso(at)}) for part in parts]


def cri(line, who, at):
    *parts, last = [line[start : start + 30] for start in range(0, len(line) or 1, 30)]
    return [*(f"{iso(at)} stderr P {part}" for part in parts), f"{iso(at)} stderr F {last}"]


def journal(line, who, at):
    fields = {
        "__REALTIME_TIMESTAMP": "1",
        "SYSLOG_IDENTIFIER": f"app{who}",
        "_PID": "71",
        "PRIORITY": "6",
    }
    return [json.dumps(fields | {"MESSAGE": line})]


def rsyslog(line, who, at):
    return [f"{at.isoformat(timespec='microseconds')} vm app{who}: " + line.replace("\t", "#011")]


def prefix(form):
    def wrap(line, who, at):
        return [form.format(who=who, at=at, nano=iso(at), milli=iso(at, 3), name="abc"[who]) + line]

    return wrap


NAMED = {
    "journal as JSON": journal,
    "rsyslog": rsyslog,
    "syslog": prefix("{at:%b %e %T} vm app{who}[71]: "),
    "RFC 5424": prefix("<14>1 {milli} vm app{who} 71 - - "),
    "journalctl -o short-iso": prefix("{at:%FT%T%z} vm app{who}[71]: "),
    "journalctl -o short-full": prefix("{at:%a %F %T %Z} vm app{who}[71]: "),
    "journalctl -o short-precise": prefix("{at:%b %d %T.%f} vm app{who}[71]: "),
    "kubectl": prefix("[pod/mill-{who}/main] "),
    "kubectl --timestamps": prefix("[pod/mill-{who}/main] {nano} "),
    "stern": prefix("mill-6b8f9c7d54-x7kq{who} main "),
    "compose": prefix("mill-{who}  | "),
    "compose with names and times": prefix("mill-{name}    | {nano} "),
    "compose in syslog": prefix("{at:%b %e %T} vm docker[71]: mill-{who}  | "),
    "swarm": prefix("mill.{who}.u2k4x9@vm    | "),
    "foreman": prefix("{at:%T} web.{who}  | "),
    "pm2": prefix("{who}|mill  | "),
    "heroku": prefix("{milli} app[web.{who}]: "),
    "buildkit": prefix("#1{who} 0.{at:%S}1 "),
    "turborepo": prefix("@mill/{name}:build: "),
    "ray": prefix("(Grinder pid=7{who}) "),
}
WRAPPERS = {
    **NAMED,
    "docker": docker,
    "docker in parts": lambda *given: docker(*given, size=30),
    "cri": cri,
    "docker logs -t": prefix("{nano} "),
    "jenkins": prefix("[{milli}] "),
    "a plain time": prefix("{at:%F %T} "),
}
