"""Generates a program whose handlers combine each way to log, each way to end, and each kind of function.

The program prints everything that it can observe about itself, so two runs must print the same text.
"""

import itertools
import textwrap

HEAD = """
import asyncio, copy, gc, inspect, json, logging, os, pickle, sys, traceback
from concurrent.futures import ThreadPoolExecutor
import loguru, msgspec, structlog
import aggregator

aggregator.install("shop", with_variables="WITH_VARIABLES" in os.environ)
gc.disable()  # Reference counts alone free each object, so that the moment is the same in every run.

logging.basicConfig(stream=sys.stdout, level="INFO", format="%(funcName)s: %(message)s")
logging.Formatter.formatException = lambda self, info: repr(info[1])
log = logging.getLogger("shop")
guru = loguru.logger
guru.remove()
guru.add(lambda line: print(line.record["function"], line.record["message"], sorted(line.record)), diagnose=False)
callsite = structlog.processors.CallsiteParameterAdder([structlog.processors.CallsiteParameter.FUNC_NAME])
structlog.configure(processors=[callsite, structlog.processors.KeyValueRenderer(sort_keys=True)])
struct = structlog.get_logger()

class ToLoguru(logging.Handler):
    '''Like the handler in the manual of loguru, it skips the frames of `logging` to find the caller.'''
    def emit(self, record):
        frame, depth = inspect.currentframe().f_back, 1
        while frame.f_code.co_filename == logging.__file__:
            frame, depth = frame.f_back, depth + 1
        guru.opt(depth=depth).log(record.levelname, record.getMessage())

forwarded = logging.Logger("forwarded")
forwarded.addHandler(ToLoguru())

class Buffer:
    def __init__(self, name): self.name = name
    def __del__(self): print("freed", self.name)

class Failure(Exception):
    pass

class Refused(Exception):
    pass

def fail():
    activations, sizes = Buffer("activations"), {"layer": 1}
    raise Failure("out of memory")

def show(variables):
    print("locals", sorted(variables), variables.get("batch") is None)

def examine(error):
    copies = pickle.loads(pickle.dumps(error)), copy.copy(error), copy.deepcopy(error)
    fields = json.loads(json.dumps(vars(error))) | json.loads(msgspec.json.encode(vars(error)))
    print(copies, {name: value for name, value in fields.items() if not name.startswith("__aggregator_")})

def drive(steps):
    try: steps.send(None)
    except StopIteration: pass

def play(name, call):
    print("#", name)
    try:
        call()
    except Exception as error:
        log.error("the job has failed", exc_info=error)
        examine(error)
    print("done")
    kept.clear()

kept, pool, loop = [], ThreadPoolExecutor(1), asyncio.new_event_loop()
"""
LOG_CALLS = (
    "log.info('retrying')",
    "log.error('no batch of %d', size)",
    "log.error(f'no batch: {error}')",
    "log.error('no batch: %s', error)",
    "log.exception('no batch')",
    "log.error('no batch', extra={'batch': batch})",
    "log.error('no batch'); log.exception('why')",
    "logging.LoggerAdapter(log).error('no batch')",
    "forwarded.error('no batch')",
    "guru.info('retrying')",
    "guru.error('no batch of {}', size)",
    "guru.exception('no batch')",
    "struct.info('retrying', size=size)",
    "struct.error('no batch', size=size)",
    "struct.exception('no batch')",
    "traceback.print_exc(limit=0)",
    "aggregator.capture()",
)
# No handler calls `sys.exit`, because the library may keep the frame of such a handler.
ENDINGS = (
    "pass",
    "examine(error)",
    "kept.append(error.with_traceback(None))",
    "kept.append(copy.copy(error))",
    "raise",
    "raise Refused()",
    "raise Refused() from error",
    "raise Refused() from None",
)
# Each kind has the first lines of a function, and its call.
KINDS = {
    "function": ("def work():", "work()"),
    "method": ("def work(self):", "work(Buffer('trainer'))"),
    "generator": ("def work(self):\n    if not self: yield", "drive(work(1))"),
    "coroutine": ("async def work(self):", "drive(work(1))"),
    "task of asyncio": ("async def work(self):", "loop.run_until_complete(work(1))"),
    "job in a scope": ("@aggregator.scope(job=7)\ndef work(self):", "work(1)"),
    "view": ("def work(request):", "work({})"),
    "application": ("def work(environ, start_response):", "work({}, None)"),
    # The second task proves that the thread has dropped the first one, so the caller always frees its exception.
    "task of a pool": ("def work(self):", "(pool.submit(work, 1), pool.submit(int).result())"),
}
BODY = """
batch, size, before = Buffer("batch"), 512, {before}
try:
    fail()
except Failure as error:
    {log_call}
    batch = None
    print("replaced")
    {ending}
print("handled")
{after}
"""
# The library must not rewrite the dictionary that the function has got.
WITH_LOCALS = ("locals()", "show(before); show(locals())"), ("vars()", "show(before); show(vars())")


def _write_case(kind, log_call, ending, before="None", after=""):
    header, call = KINDS[kind]
    body = BODY.format(log_call=log_call, ending=ending, before=before, after=after)
    name = f"{kind}: {log_call}; {ending}; {before}"
    return f"{header}{textwrap.indent(body, '    ')}play({name!r}, lambda: {call})\n"


def write_program():
    """Return the program. It leaves out the cases that docs/reference/library.md names as the library's effects."""
    cases = []
    for kind, log_call in itertools.product(KINDS, LOG_CALLS):
        for ending in ENDINGS:
            # Under asyncio, the mark on a reported exception holds its traceback.
            if kind != "task of asyncio" or not ending.startswith("kept"):
                cases.append(_write_case(kind, log_call, ending))
        if kind != "application":  # The log of a request is stored among the variables of this function.
            cases += [_write_case(kind, log_call, "pass", *each) for each in WITH_LOCALS]
    return HEAD + "".join(cases)
