"""Tells lines that may say why a command failed from noise, progress and closing words."""

import re

CHARS = 500  # of a line that are read

_OTHERS = re.compile(
    r"^(?:make(?:\[\d+\])?: |npm (?:ERR!|error) |error: [Rr]ecipe |An error occurred and has been automatically "
    r"|\[?\d{4}[-/]\d\d[-/]\d\d[T ]|\[?\d\d:\d\d:\d\d|\[?(?:DEBUG|INFO|WARN|WARNING|ERROR|CRITICAL)\b"
    r"|\S{1,255}: line \d{1,9}: |\S{0,99}+ - \S{1,99}+ \[\d\d/[A-Z][a-z]{2}/\d{4}[: ]"
    r"|(?:\[rank\d{1,6}\]:)?\[?[IWEF]\d{3,4} \d\d:|(?:time|ts|level)="
    r"|\{\"(?:time|ts|level|@?timestamp|severity|msg|event)\""
    r"|(?:srun|slurmstepd(?:-\S{1,99})?): |\S{1,255}:\d{1,9}: \w{0,40}Warning: |\S{1,255}\.service: "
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
    r"|(?:\S{1,120}+ ){1,3}\*\*\* (?:JOB|STEP) \d.{1,300} CANCELLED AT \S{1,40}+ (?!DUE TO (?:TIME|NODE))"
    r"|mpi(?:run|exec) detected that |\[ERROR\](?:$| (?:->|\[Help|To see the full|Re-run Maven|For more info))"
    r"|\[ERROR\] +(?:After correcting the problems|mvn <)|\w{1,9}: (?:all|some) warnings being treated as errors"
    r"|npm ERR! (?:Exit status |Failed at the |This is probably not |\S{1,255}+ \S{1,99}: `)"
    r"|#\d{1,4} (?:ERROR: (?:process|executor) |CANCELED$)|View build details: |\d{1,9} \|$"
    r"|\* (?:What went wrong|Try):|> (?:Run with --|Get more help|Check your code|Task :"
    r"|Compilation (?:failed;|error\.)"
    r"|Process '.{1,999}' finished with non-zero|A failure occurred while executing )|\d{1,9} actionable task"
    r"|note: This (?:error originates from a subprocess|is an issue with the package)|\[end of output\]|│ exit code: "
    r"|╰─> (?:See above|\[\d)|error: (?:subprocess-exited-with|metadata-generation-|failed-wheel-|legacy-install-)"
    r"|Errors were encountered while processing:|.{1,200} subprocess returned error exit status|==\d{1,9}==ABORTING"
    r"|fatal: Could not read from remote repository|Please make sure you have the correct|and the repository exists"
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
    r"^(?:Task was destroyed |Task exception was |Unclosed |Exception ignored |frame #\d|srun: |slurmstepd[:\-]"
    r"|(?:task|future|client_session|connections|connector): [<\[]|\S{1,255} \w{0,40}Warning: "
    r"|(?:\[rank\d{1,6}\]:)?\[?[IWE]\d{3,4} \d\d:|.{0,60}\[launch\.py:|.{0,60} NCCL (?:INFO|WARN) )"
)
_ONLY_STATUS = re.compile(
    r"(?:failed|exited|completed|did not complete successfully:)(?: with)?(?: exit)? (?:code|status):? \(?\d++\W*+$"
    r"|non-zero exit status|Command failed|exited \(\d|worker exited with code|^Aborted \(core"
    r"|[,:] \d++ (?i:failed|failures?)(?:,|\.?$)"
)

# The following expressions read text in small letters.
_HARMLESS = re.compile(
    r"^\W*(?:warn|info|debug|pass|ok\b|echo )|^[✓✔+]|retrying|\bpassed\b|\bok$|ignor(?:ed|ing)"
)
# Any program may call itself so, whatever its work is.
_JOB = re.compile(
    r"\b(?:job|script|build|run|task|step|stage|command|process|program|pipeline"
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
# A phrase of only these words names no cause: `The job could not be completed`, `Temporary files removed`.
_GENERAL = frozenset(
    """
    a an the this some one or more there of to with during in after be been was were has have did could not unable
    job script build run task step stage pipeline nightly daily weekly monthly cron batch
    end ended finish finished complete completed done successfully status result rollback cleanup cleaned up
    failed failure failures error errors occurred encountered temporary temp files lock removed released
    elapsed total time duration took s ms m sec seconds min minutes
    """.split()  # noqa: SIM905
)
# In these positions, any word is the name of the job.
_JOB_NAME = re.compile(
    r"^(?:the )?(?!not? )[a-z]{2,20}+(?= (?:could not be |was not |was |has |not |job |run |script )?"
    r"(?:complete|finish|ended|took|duration|status$|result$|encountered))"
    r"|\b(?:(?:night|dai|week|month)ly|during|end of|errors in|to (?:complete|finish))(?: the)? [a-z]{2,20}\b"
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

# A participle begins it, but no pronoun, preposition or adjective that ends like one.
_PROGRESS = re.compile(
    r"^(?:\W{0,9}(?:now )?(?!(?:no|some|any|every)thing|warning|string|during|pending|conflicting"
    r"|dangling|trailing|existing|remaining|incoming|outgoing)"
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
# A subject and a finite verb. A participle after a noun looks alike (`rows added since May`), but takes no object.
_NOUN = r"(?!(?:an?|the|all|to|for|from|of|in|on|with|and|as|\w{1,20}ly) )[^\s,]{1,60}+ "
_PAST = (
    r"(?!(?:start|finish|complet|succeed|pass|end|skipp|sav|load|process|creat|updat|enabl|resum|cach|shar"
    r"|defin|bas|nam|call|relat|tagg|mark|generat|requir|select|initiali[sz])ed)"
    r"(?:[a-z\-]{2,20}[a-df-z]ed|gave|got|sent|said|threw|hit|ran|went|fell|hung|froze|quit|became|found)"
)
_CLAUSE = re.compile(
    rf"^(?:{_NOUN}){{1,5}}?(?:{_PAST}(?: (?:\d|(?:an?|the|its|with|nothing|us|http|status|twice|after|while)\b)|: )"
    r"|(?:returns|answers|responds|replies|says|shows|gives|rejects|refuses|hangs|keeps|seems|times out)\b"
    r"|[a-z]{3,20}s (?:the|another) )"
    rf"|^(?:{_NOUN}){{1,5}}?{_PAST}(?: up| out| off| away| behind)?[.!]?$"
    rf"|^(?:{_NOUN}){{2,3}}?(?<!s )(?<!new )(?<!old ){_PAST} (?!(?:by|since|before|at) ){_NOUN[:-1]}"
    r"|\b(?:http|status|code)[ :=]{1,2}[45]\d\d\b"
)
_STATES = re.compile(
    r"\b(?:is|are|was|were|has|have|no|not|must|needs?|requires?|required|only|but|too|never|without|refusing|expecting"
    r"|lost|full|empty|down|gone|locked|rejected|denied|stopped|stalled|crashed|died|broke|broken|returned"
    r"|differs?|mismatch"
    r"|unavailable|timeout|exhausted|reached|disabled|revoked|bad|wrong"
    r"|out of|over (?:quota|budget|limit)|lacks?|already|expected|exceeds|halted|insufficient)\b|n't\b"
    r"|\b(?:un[a-z]{2,20}(?:ed|ble)|in(?:consistent|complete|compatible)|stale|offline|stuck|truncated|blocked"
    r"|cancell?ed|interrupted|outdated|damaged|malformed|forbidden|declined|unhealthy|unresponsive|overdue)\.?$"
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
_AUXILIARY = re.compile(r"\S (?:is|are|was|were|has|have|must|cannot|could|does|did)(?:n't)? ")
_SUCCESS = re.compile(
    r"\b(?:success|succeeded|up.to.date|welcome|(?:ready|ok|fine|good|healthy|valid|done|completed?|finished|started"
    r"|running|is up|passed|created|written|saved|loaded|established|enabled)\b)"
)
_PROSE = re.compile(
    r"^(?:\S{1,60}: )?[a-z'\-]{2,30}+ (?:[^\s:=]{1,99}+ ){0,20}?[a-z'\-]{2,30}+(?:[ .,:!]|$)"
)
_GERUND = re.compile(r"^\W{0,9}[a-z\-]{2,20}ing (?!.{0,500}(?:\.\.\.|\u2026|%|/s\]?| ok| done)$)")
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
    if _GERUND.match(plain := _SCRIPT.sub("", text)) and _CLAUSE.search(_QUESTION.sub("", plain)):
        return False  # the first word belongs to the subject: `training service answered 503`
    return not _STATES.search(words) and not _SAYS_ERROR.search(words)


def is_statement(line: str) -> bool:
    """Whether `line` is a sentence about more than the outcome, and not a name, a heading or a command."""
    text = line[:CHARS].lower()
    return states_cause(text) or (
        bool(_STATES.search(text) or _CLAUSE.search(text)) and _may_be_cause(text)
    )


def is_whole_sentence(line: str) -> bool:
    """Like `is_statement`, but a word such as `timeout` is not enough without subject and verb."""
    text = line[:CHARS].lower()
    return bool(_AUXILIARY.search(text) or _CLAUSE.search(text)) and _may_be_cause(text)


def is_prose(line: str) -> bool:
    """Like `is_statement`, but we need not know its verb: `sack torn`. A line that ends in a value is a label."""
    text = line[:CHARS].lower()
    return is_statement(text) or (
        bool(_PROSE.match(text)) and text.rstrip(".!")[-1].isalpha() and _may_be_cause(text)
    )


def _may_be_cause(text: str) -> bool:
    return not (_SUCCESS.search(text) or _OUTCOME.search(text))


def is_harmless(line: str) -> bool:
    """Whether `line` reports a success or a warning, whatever other words it has."""
    return bool(_HARMLESS.search(line.lower()))


def is_vague(line: str) -> bool:
    """Like `names_no_cause`, but a status or a count may follow any words."""
    return bool(_ONLY_STATUS.search(line)) or names_no_cause(line)


def is_farewell(line: str) -> bool:
    """Whether `line` does not even say which work failed: `Nightly job failed, cleaning up`."""
    subjects = _find_subjects(line)
    return subjects is not None and (not any(subjects) or bool(_JOB.search(line.lower())))


def states_cause(line: str) -> bool:
    """Whether `line` names a problem, and not only its outcome: `the disk is full`, but not `no backup was made`."""
    text = line[:CHARS].lower()
    return says_problem(text) and not _OUTCOME.search(text)


def names_no_cause(line: str) -> bool:
    """Whether `line` says at most what failed, but not why: `upload failed`."""
    return _find_subjects(line) is not None


is_closing = names_no_cause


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
    return bool(_ENDING.search(clause)) and _GENERAL.issuperset(_WORD.findall(_JOB_NAME.sub("", clause)))
