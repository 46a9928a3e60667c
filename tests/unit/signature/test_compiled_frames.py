"""Compiled and generated Python code belongs to a library, and a template is named after its file.

The frames have the forms that the real libraries and Sentry's SDK gave them.
"""

import pytest

from aggregator.base.steps import finish
from aggregator.issues.code.files import find_own_frames
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, complete
from aggregator.records.sentry import read_event
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from aggregator.signature.frames import APP, FRAMEWORK, place_of
from node.api.words.stack import fold_library_frames
from node.web.stack import stack_of

OWN = Frame("total", "shop.cart", "/srv/shop/cart.py", 7)
GET_LOC = Frame(
    "pandas._libs.index.IndexEngine.get_loc", "pandas._libs.index", "pandas/_libs/index.pyx", 9
)
OF_LIBRARIES = [
    GET_LOC,
    Frame("pyarrow.lib.check_status", "", "pyarrow/error.pxi"),
    Frame("View.MemoryView.memoryview.__cinit__", "", "<stringsource>"),
    Frame("pydantic.main.BaseModel.__init__", "pydantic.main", "pydantic/main.py"),
    Frame("gevent._gevent_cqueue.SimpleQueue.get", "", "src\\gevent\\queue.py"),
    Frame("init pydantic.main", "", "pydantic/main.py"),
    Frame("iterrows", "", "lib/sqlalchemy/engine/_result_cy.py"),
    Frame("commit", "sqlalchemy.orm.session", "<sqlalchemy generated _go() wrapper for Session.commit>"),
    Frame("structure_Item", "", "<cattrs generated structure shop.Item>"),
    Frame("add", "shop.cart", "<@beartype(shop.cart.add) at 0x7f95c0419bc0>"),
    Frame("__create_fn__.<locals>.__setattr__", "__main__", "<string>"),
    Frame("<module>", "", "<string>"),
]
OF_THE_PROGRAM = [
    Frame("shop.fast.add", "shop.fast", "shop/fast.pyx", in_app=True),
    Frame("shop.fast.add", "shop.fast", "shop/fast.py", in_app=True),
    Frame("add", "shop.rules", "<string>", in_app=True),
    Frame("shop.<locals>.add", "shop.shop", "/srv/shop/shop.py"),
    Frame("order.add", "order.order", "/srv/order/order.py"),
    Frame("Order.Line.add", "Order.lines", "/srv/Order/lines.py"),
    Frame("add", "shop.words_cy", "shop/words_cy.py"),
    Frame("add", "__main__", "<ipython-input-3-5c1f0e2ab9d4>"),
    Frame("add", "__main__", "/tmp/ipykernel_41/2837465.py"),
    Frame("add", "__main__", "<command-2837465>"),
    Frame("add", "__main__", "<stdin>"),
]


def failing(*frames, message="'net'"):
    return ErrorRecord(message=message, exceptions=[ExceptionInfo("KeyError", frames=list(frames))])


@pytest.mark.parametrize("frame", OF_LIBRARIES, ids=lambda frame: frame.file)
def test_a_compiled_or_generated_frame_does_not_name_or_place_an_error(frame):
    record = failing(OWN, frame)
    assert sign(record) == sign(failing(OWN))
    assert find_own_frames(record) == [OWN]
    assert [kind for kind, _ in stack_of(record, True)[0].runs] == ["library", "own"]


@pytest.mark.parametrize("frame", OF_THE_PROGRAM, ids=lambda frame: frame.file)
def test_marked_frames_notebooks_and_similar_names_stay_the_programs_own(frame):
    record = failing(OWN, frame)
    assert place_of(frame, record).rank == APP
    assert sign(record).where.endswith("add")


def test_the_compiled_frame_of_a_framework_ranks_as_its_other_frames():
    assert place_of(Frame("uvloop.loop.Loop.run_forever", "", "uvloop/loop.pyx")).rank == FRAMEWORK


def test_a_program_of_python_c_keeps_its_frames():
    frames = [Frame("<module>", "__main__", "<string>", 5), Frame("add", "__main__", "<string>", 2)]
    record = failing(*frames, GET_LOC)
    assert sign(record).where == "add"
    assert find_own_frames(record) == frames[::-1]
    assert fold_library_frames(record).exceptions[0].frames[:2] == frames


@pytest.mark.parametrize("link", ["cause", "member"])
def test_an_exception_that_generated_code_has_caught_does_not_place_the_error(link):
    generated = Frame("from_dict", "", "<string>")
    outer = ExceptionInfo("InvalidField", frames=[OWN, generated])
    inner = ExceptionInfo("ValueError", link=link, frames=[generated])
    record = ErrorRecord(message="bad field", messages=["no number"], exceptions=[outer, inner])
    assert sign(record).where == "cart.total"


def test_a_compiled_cause_has_the_same_name_in_a_printed_traceback():
    def name_with(frame):
        cause = ExceptionInfo("KeyError", link="cause", frames=[frame])
        return sign(ErrorRecord(message="'net'", exceptions=[*failing(OWN).exceptions, cause])).name

    assert name_with(GET_LOC) == name_with(Frame(GET_LOC.function, "", GET_LOC.file))


@pytest.mark.parametrize(
    ("file", "function"),
    [
        ("pyarrow/error.pxi", "pyarrow.lib.check_status"),
        ("pydantic/main.py", "pydantic.main.BaseModel.__init__"),
        ("<string>", "__setattr__"),
    ],
)
def test_an_sdk_marks_such_frames_as_the_programs_own_in_vain(file, function):
    common = {"in_app": True, "lineno": 2, "pre_context": ["a"], "context_line": "b", "vars": {"x": "1"}}
    frames = [
        {**common, "abs_path": OWN.file, "module": OWN.module, "function": OWN.function},
        {**common, "abs_path": f"/srv/{file}", "function": function},
    ]
    exception = {"type": "ValueError", "value": "bad", "stacktrace": {"frames": frames}}
    record = complete(read_event({"platform": "python", "exception": {"values": [exception]}}))
    own, other = record.exceptions[0].frames
    assert sign(record).where == "cart.total"
    assert own.snippet
    assert own.variables
    assert not other.snippet
    assert not other.variables


def test_a_template_has_one_name_in_each_directory_and_through_each_entrance():
    first, second = "/srv/deploys/41/mail/offer.html.j2", "/home/ida/mail/offer.html.j2"
    frames = [
        Frame("<module>", first, first),
        Frame("<module>", second, "~/mail/offer.html.j2"),
        Frame("<module>", "offer.html.j2", "offer.html.j2"),
        Frame("<module>", "C:\\mail\\offer.html.j2", "C:\\mail\\offer.html.j2"),
        Frame("block 'body'", first, first),
        Frame("top-level template code", "", first),
        Frame("template", "", first),
    ]
    (signed,) = {sign(failing(OWN, frame)) for frame in frames}
    assert signed.where == "offer.html.j2"
    assert signed.name != sign(failing(OWN, Frame("template", "", "/srv/mail/bill.html.j2"))).name


def test_a_function_that_is_called_template_is_no_template():
    assert sign(failing(Frame("template", "", "/srv/mail.js"))).where == "mail.template"


@pytest.mark.parametrize(
    ("frame", "message", "has_cause"),
    [
        (GET_LOC, "'net'", False),
        (GET_LOC, "17", False),
        (GET_LOC, "index is closed", True),
        (OWN, "'net'", True),
    ],
)
def test_a_librarys_message_that_is_only_a_value_gives_no_cause(frame, message, has_cause):
    assert bool(finish(find_cause(failing(OWN, frame, message=message))).hash) == has_cause
