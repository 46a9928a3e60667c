"""Tells lines that may say why a command failed from noise, progress and closing words."""

import re

CHARS = 500  # of a line that are read

_OTHERS = re.compile(
    r"^(?:make(?:\[\d+\])?: |npm (?:ERR!|error) |error: [Rr]ecipe |An error occurred and has been automatically "
    r"|\[?\d{4}[-/]\d\d[-/]\d\d[T ]|\[?\d\d:\d\d:\d\d|\[?(?:DEBUG|INFO|WARN|WARNING|ERROR|CRITICAL)\b"
    r"|\S{1,255}: line \d{1,9}: "
    r"|(?:\[rank\d{1,6}\]:)?\[?[IWEF]\d{3,4} \d\d:|(?:time|ts|level)="
    r"|\{\"(?:time|ts|level|@?timestamp|severity|msg|event)\""
    r"|(?:srun|slurmstepd): |\S{1,255}:\d{1,9}: \w{0,40}Warning: |\S{1,255}\.service: "
    r"|Task (?:was destroyed but|exception was never)|Future exception was never|Unclosed (?:client session|connector))"
)
_SAYS_ERROR = re.compile(
    r"error|fail|fatal|can(?:no|')t|could ?n[o']t|unable|denied|refused|no such"
    r"|not (?:found|permitted|allowed|supported|a )|no space|unknown|invalid|illegal|missing|unbound"
    r"|unexpected|unrecognized|abort|panic|timed out|too (?:many|long|large)|is a directory|read-only|exists"
    r"|broken pipe|reset by|unreachable|killed|corrupt|violat|exception|exceeded|busy|expired"
)
_NOISE = re.compile(
    # Tools repeat that something failed, or say where to read more.
    r"^(?:g?make(?:\[\d+\])?: (?:\*\*\* (?:\[|Waiting )|Leaving |Entering |Target )|ninja: build stopped"
    r"|npm (?:ERR!|error)(?:$| (?:A complete log|\s|code |errno |path |Lifecycle |workspace |location "
    r"|command ))|npm notice"
    r"|tar: (?:Exiting with failure|Error is not recoverable)|rsync error: .{0,99}see previous errors"
    r"|error: (?:[Rr]ecipe |aborting due to |could not compile |test failed, to rerun |script \")|collect2: error: ld "
    r"|error Command failed with |info Visit http|ELIFECYCLE|For more information|Some errors have detailed "
    r"|BEGIN failed|dmesg\(1\) may |exit status \d+$|Try '|See '|[Uu]sage: |compilation terminated"
    r"|(?:Found )?\d{1,9} errors?(?: generated| in .{1,99})?\.?$"
    r"|srun: (?:error: \S{1,99} tasks? [\d,\-]{1,99}: (?:Exited|Terminated)|Terminating|Job step aborted|Force Term)"
    r"|mpi(?:run|exec) detected that |\[ERROR\](?:$| (?:->|\[Help|To see the full|Re-run Maven|For more info))"
    # Interpreters print hints, frames and code.
    r"|Node\.js v\d|\(Use `node |note: run with |\d{1,3}: 0x|at (?!least |most )|\^"
    r"|\.\.\. \d{1,9} more|\d{0,9} {0,9}\| "
    r"|(?:PHP )?Stack trace:|#\d{1,5} {1,3}(?:\{main\}|/|0x|\[internal|Command line)|thrown in "
    r"|from \S{1,255}:\d{1,9}:in "
    r"|stack traceback:|\S{1,255}: in (?:function|main chunk|local|upvalue|field|method|\?)|Execution halted|Calls: "
    r"|\S.{0,300} called at \S{1,255} line \d|Compilation failed in require|Execution of \S{1,255} aborted"
    r"|\.\.\.propagated at "
    r"|Task was destroyed |Unclosed (?:client session|connector)|(?:task|client_session|connections|connector): [<\[]"
    r"|The command '.{1,999}' returned a non-zero code|A full log can be found "
    r"|(?i:hint|help): |(?:Run|Use|Type) .{1,80}help\b|Stacktrace:|\[\d{1,5}\] \S{1,255}\(|@ .{1,255}\.jl:\d"
    r"|in expression starting at |\S{1,255} {1,99}: ok=\d|PLAY RECAP |\+{1,9} (?:exit|echo|printf|return|trap)\b"
    r"|File \"[^\"]{0,999}\", line |Extension modules: |(?:Current thread|Thread) 0x"
    r"|\w{1,40}Warning: Enable tracemalloc|warnings\.warn\("
    r"|The error aggregator will attempt|An error occurred and has been automatically|aggregator exec: |[\W_]*+$)"
)
# Programs and launchers print many such lines while they end.
_SHUTDOWN = re.compile(
    r"^(?:Task was destroyed |Task exception was |Unclosed |Exception ignored |frame #\d|srun: |slurmstepd: "
    r"|(?:task|future|client_session|connections|connector): [<\[]|\S{1,255} \w{0,40}Warning: "
    r"|(?:\[rank\d{1,6}\]:)?\[?[IWE]\d{3,4} \d\d:|.{0,60}\[launch\.py:|.{0,60} NCCL (?:INFO|WARN) )"
)

# The following expressions read text in small letters.
_JOB = re.compile(
    r"\b(?:job|script|build|run|task|step|stage|command|process|program|pipeline|backup|deploy|deployment|release"
    r"|nightly|cron|batch|tests?|setup|install|installation|compilation|execution|operation|sh|py|clean ?up|cleaning"
    r"|rolling back|see|notifying)\b"
)
_CAUSE = re.compile(r"authentication|connect|assertion|verif|login|allocation|handshake|lookup|checksum")
_FAILED = re.compile(
    r"^(?P<subject>(?:\S{1,60} ){0,4}?|(?:the )?(?:night|dai|week|month)ly (?:\S{1,60} ){1,6}?)"
    r"(?:has |have |was |is )?"
    r"(?:fail(?:ed|ure)?|aborted|unsuccessful|went wrong|did not (?:complete|finish|succeed)(?: successfully)?"
    r"|(?:finished|completed|ended|exited|stopped|terminated) (?:with (?:an |\d{1,9} )?(?:error|failure)s?"
    r"|abnormally|unexpectedly)"
    r"|(?:exited|ended|finished|completed)(?= with))"
    r"(?: (?:with (?:an? )?(?:exit|status|code|rc|return|errors?$|non-?zero|exception$)|(?:at|on|in|near) (?:line|step)"
    r"|(?:at|on) (?:mon|tue|wed|thu|fri|sat|sun) |on (?:host|node|server) |(?:after|in|at) \d"
    r"|due to (?:\w{1,9} )?errors?).{0,40})?$"
)
_FAREWELL = re.compile(
    r"^(?:(?:fatal |an? |unexpected ){0,2}(?:errors?|fatal)(?: has)?(?: occurr?ed| detected| encountered)?"
    r"(?: in \S{1,60})?(?: (?:on|at|in|near) line \d{1,9}(?: of \S{1,60})?)?"
    r"|(?:exit(?:ing|ed)?|abort(?:ing)?|quitting|stopping|terminating|giving up|bailing out|shutting down)"
    r"(?: now| \d{1,9}|(?: the)? \w{1,20}| (?:with|after|on|due to|because of) "
    r"(?:(?:an?|the|exit|status|code|previous|earlier|above|errors?|failures?|attempts|tries|retries|\d{1,9}) ?){1,4})?"
    r"|(?:(?:exit|return) )?(?:status|code|rc|line)?[ =]?\d{1,9}|exit (?:code|status)"
    r"|(?:cleaning|rolling back|rolled back|reverting|restoring|notifying|alerting|paging|releasing"
    r"|unmounting|removing te?mp"
    r"|sending (?:an? )?(?:alert|notif|e?-?mail|failure)|will (?:retry|try)"
    r"|(?:please )?(?:see|contact|consult|try again|re-?run) ?\b"
    r"|(?:please )?check (?:the )?(?:\S{0,99}log|output|messages|above)"
    r"|(?:full )?(?:logs?|details) (?:is |are )?(?:in|at|above)\b)"
    r"(?!.{0,99}\b(?:is|has|not|failed)\b).{0,99}"
    r"|.{1,40} (?:been|was|were) (?:notified|alerted|paged)"
    r"|clean ?up(?: done| complete| finished)?|(?:all )?done|finished|(?:good)?bye|sorry|oops)$"
)
# A phrase of only these words names no cause: `The backup could not be completed`, `Temporary files removed`.
_GENERAL = frozenset(
    """
    a an the this some one or more there of to with during in after be been was were has have did could not unable
    job script build run task step stage pipeline backup deploy deployment nightly daily weekly monthly cron batch
    export import sync
    end ended finish finished complete completed done successfully status result rollback cleanup cleaned up
    failed failure failures error errors occurred encountered temporary temp files lock removed released
    elapsed total time duration took s ms m sec seconds min minutes
    """.split()  # noqa: SIM905
)
_ENDING = re.compile(
    r"\b(?:end|finish|complete|error|failure|elapsed|total time|duration|took|nightly|status$|result$|cleaned"
    r"|(?:files|lock) re(?:moved|leased))|^\d[\d.]{0,9} ?[ms]"
)
_WORD = re.compile(r"[^\W\d_]++")
_LABEL = re.compile(r"^(?:\[[^\]]{1,60}\]:? |\S{1,60}\.(?:sh|py): |[\w\-]{1,40}: (?=\w{1,20} )){1,3}")
_SCRIPT = re.compile(r"^(?:\[[^\]]{1,60}\]:? |\S{1,60}\.(?:sh|py): ){1,3}")
_CLAUSES = re.compile(r"[,;:.!](?: |$)| [\-\u2013\u2014]{1,2} |[()]| and ")
_DECORATION = " \t*=-#!>.\u2026\u274c\u2717\u2718\u2716\u26a0\ufe0f"

_PROGRESS = re.compile(
    r"^(?:\W{0,9}(?:now )?(?!(?:no|some|any|every)thing|warning|string|during|pending|billing|conflicting"
    r"|dangling|trailing|existing|remaining|incoming|outgoing|pricing|routing|booking|meeting|ping )"
    r"[a-z\-]{2,20}ing(?: |\.\.\.|$)"
    r"|\W{0,9}(?:step|stage|phase|epoch|iter|iteration|batch|chunk|item|page|part|attempt|progress)[ :#]{1,3}\d"
    r"|\W{0,9}(?:processed|copied|checked|loaded|downloaded|uploaded|fetched|synced|wrote|saved|started"
    r"|finished|completed"
    r"|verified|imported|exported|connected|created|scanned|compiled|restored|migrated|begin|now at|ok|info|debug)\b"
    r"|\W{0,9}\d{1,9}(?:\.\d{1,9})? ?(?:%(?! of .{1,40} used)|/ ?\d|of \d)|(?:==|--)> )"
    r"|: [a-z]{3,20}(?<!pend)(?<!noth)(?<!str)ing$|\b[1-9]\d{0,9} [a-z]{2,20} (?:copied|processed|written|loaded)$"
    r"|\d%\||\[[=#>.\- ]{5,99}\]|\d ?(?:it|[kmg]i?b)/s|\beta \d|[\[(]\d{1,9}(?:/| of )\d{1,9}[\])]"
    r"|(?:\.\.\.|\u2026| ok| done| \d{1,9}/\d{1,9})$"
)
_STATES = re.compile(
    r"\b(?:is|are|was|were|has|have|no|not|must|needs?|requires?|required|only|but|too|never|without|refusing|expecting"
    r"|lost|full|empty|down|gone|locked|rejected|denied|stopped|stalled|crashed|died|broke|broken|returned"
    r"|differs?|mismatch"
    r"|unavailable|timeout|exhausted|reached|disabled|revoked|bad|wrong"
    r"|out of|over (?:quota|budget|limit)|lacks?|already|expected|exceeds|halted|insufficient)\b|n't\b"
    r"|\b(?:un[a-z]{2,20}(?:ed|ble)|in(?:consistent|complete|compatible)|stale|offline|stuck|truncated|blocked"
    r"|cancell?ed|interrupted|outdated|damaged|malformed|forbidden|declined|unhealthy)\.?$"
)
_PROBLEM = re.compile(
    r"\b(?:no|not|must|full|empty|(?<!ing )down|gone|locked|rejected|unavailable|timeout|mismatch"
    r"|wrong|bad|out of|ran out)\b|n't\b"
)
_OUTCOME = re.compile(
    r"^no .{1,40} (?:made|\w{2,20}ed|written|sent|done)\b|went wrong"
    r"|(?:\bnot|n't) (?:been )?(?:succe|finish|complete|work\b|run\b|ok\b|done|made|sent|written"
    r"|deployed|updated|saved)"
)
_QUESTION = re.compile(r"ing (?:if|whether|that|until) [^:,.]{1,200}")
_NAMES = re.compile(
    r"(?<!\S)[\w.\-]{0,99}(?:[/_]|\w\.\w)\S{0,255}|\b0 (?:errors|fail\w{1,4})|\b(?:errors|failed)[=:] ?0"
)


def is_other(line: str) -> bool:
    """Whether a logger or another program wrote `line`, so that it does not belong to a stack trace."""
    return bool(_OTHERS.match(line))


def is_noise(line: str) -> bool:
    """Whether `line` is never the reason of a failure."""
    return bool(_NOISE.match(line.strip()))


def is_aftermath(line: str) -> bool:
    """Whether `line` may follow a stack trace without showing that the program went on."""
    return is_noise(line) or bool(_SHUTDOWN.match(line))


def says_problem(line: str) -> bool:
    """Like `says_error`, but weaker words count too: `the disk is full`."""
    return says_error(line) or bool(_PROBLEM.search(line[:CHARS].lower()))


def says_error(line: str) -> bool:
    return bool(_SAYS_ERROR.search(line[: 4 * CHARS].lower()))


def is_progress(line: str) -> bool:
    """Whether `line` only says what the program is doing: `checking tenant north`, `[3/8] 37%`."""
    text = line[:CHARS].strip().lower()
    if not (_PROGRESS.search(text) or _PROGRESS.search(_SCRIPT.sub("", text))):
        return False
    words = _NAMES.sub("", _QUESTION.sub("", text))
    return not _STATES.search(words) and not _SAYS_ERROR.search(words)


def is_closing(line: str) -> bool:
    """Whether a program may print `line` after any failure: `Nightly job failed, cleaning up`."""
    subjects = _find_subjects(line)
    return subjects is not None and (not any(subjects) or bool(_JOB.search(line.lower())))


def states_cause(line: str) -> bool:
    """Whether `line` names a problem, and not only its outcome: `the disk is full`, but not `no backup was made`."""
    text = line[:CHARS].lower()
    return says_problem(text) and not _OUTCOME.search(text)


def names_no_cause(line: str) -> bool:
    """Whether `line` says at most what failed, but not why: `upload failed`."""
    return _find_subjects(line) is not None


def _find_subjects(line: str) -> list[str] | None:
    """The things that failed according to `line`. None if it says more than that."""
    if len(line) > CHARS // 2:
        return None
    subjects: list[str] = []
    for part in _CLAUSES.split(_LABEL.sub("", line.lower().strip(_DECORATION))):
        clause = part.strip(_DECORATION)
        if failed := _FAILED.match(clause):
            if _CAUSE.search(failed["subject"]):
                return None
            subjects.append(failed["subject"].removeprefix("something "))
        elif clause and not _FAREWELL.match(clause) and not _is_general(clause):
            return None
    return subjects


def _is_general(clause: str) -> bool:
    return bool(_ENDING.search(clause)) and _GENERAL.issuperset(_WORD.findall(clause))
