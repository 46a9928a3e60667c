"""A validation error is one error for each field, and a random id does not split an error."""

import random
import string

import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.signature.message import make_template
from aggregator.signature.templates import template_of

LINK = "    For further information visit https://errors.pydantic.dev/2.11/v/"
NO_DATE = "Input should be a valid date or datetime, "


def of_pydantic(*fields, words="Field required", kind="missing", value="{'id': 1}, input_type=dict"):
    lines = [f"{field}\n  {words} [type={kind}, input_value={value}]\n{LINK}{kind}" for field in fields]
    return "\n".join([f"{len(fields)} validation error{'s' * (len(fields) > 1)} for Parcel", *lines])


def of_pydantic_1(*fields, details=""):
    lines = [f"{field}\n  unexpected value (type=value_error.const{details})" for field in fields]
    return "\n".join([f"{len(fields)} validation error{'s' * (len(fields) > 1)} for Parcel", *lines])


def of_fastapi(*fields, value="{}", endpoint="read_parcel"):
    lines = [
        f"  {{'type': 'missing', 'loc': ('response', {row}, '{field}'), 'msg': 'Field required', 'input': {value}}}"
        for row, field in enumerate(fields)
    ]
    heading = f"{len(fields)} validation error{'s' * (len(fields) > 1)}:"
    return "\n".join([heading, *lines, "", f'  File "/srv/api.py", line 9, in {endpoint}'])


# The messages of a row are one error, and each row is another error.
ERRORS = [
    [
        of_pydantic("weight"),
        of_pydantic("weight", value="{'id': 7, 'note': 'Ring t...e bell', 'tags': []}, input_type=dict"),
        of_pydantic("weight", value="Row(id=7), input_type=Row"),
        of_pydantic("weight", "height"),
    ],
    [of_pydantic("height"), of_pydantic("height", "weight")],
    [of_pydantic("weight", words="Input should be a valid number", kind="float_type")],
    [of_pydantic("items.3.price"), of_pydantic(*(f"items.{row}.price" for row in range(40)))],
    [
        of_pydantic("sent", words=NO_DATE + reason, kind="date_from_datetime_parsing")
        for reason in ("input is too short", "invalid character in year")
    ],
    [of_pydantic("sent", words="Value error, lies in the future", kind="value_error")],
    [of_pydantic("sent", words="Value error, is a holiday", kind="value_error")],
    [
        of_pydantic_1("size"),
        of_pydantic_1("size", "colour", details="; given=huge; permitted=('s', 'm')"),
    ],
    [of_pydantic_1("colour")],
    [of_fastapi("weight"), of_fastapi("weight", "weight", value="<Parcel heavy>")],
    [of_fastapi("height")],
    [of_fastapi("height", endpoint="list_parcels")],
    [
        "{'weight': ['Not a valid number.']}",
        "{'weight': ['Not a valid number.'], 'height': ['Field may not be null.']}",
        "{'weight': ['Not a valid number.'], 'message': ['Not a valid string.']}",
        str({row: {"weight": ["Not a valid number."]} for row in range(3, 200)}),
    ],
    ["{'height': ['Not a valid number.']}"],
    ["{'title': ['Not a valid number.']}"],
    [str({field: ["Unknown field."] for field in order}) for order in (("via", "ref"), ("ref", "via"))],
    ["{'description': ['Not a valid number.']}"],
    ["{'sizes': {0: ['Not a valid number.']}}", "{'sizes': {4: ['Not a valid number.']}}"],
    ["{'prices': {0: ['Not a valid number.']}}"],
    ["{'weight': [ErrorDetail(string='This field is required.', code='required')]}"],
    ["{'height': [ErrorDetail(string='This field is required.', code='required')]}"],
    [
        "Object missing required field `weight` - at `$[0]`",
        "Object missing required field `weight` - at `$[8]`",
    ],
    ["Object missing required field `height` - at `$[0]`"],
    ["{'name': 'Ida Rossi'}", "{'name': 'Tom', 'city': 'Rome'}", "'weight'"],
]


def test_a_validation_error_is_one_error_for_each_field_and_kind():
    names = [
        {sign(ErrorRecord(type="ValidationError", message=each)).name for each in row} for row in ERRORS
    ]
    assert [row for row, found in zip(ERRORS, names, strict=True) if len(found) > 1] == []
    assert len(set().union(*names)) == len(ERRORS)


def test_a_single_complaint_of_pydantic_keeps_its_released_template():
    message = of_pydantic(
        "size", words="Input should be 's'", kind="literal_error", value="'x', input_type=str"
    )
    assert template_of(ErrorRecord(message=message), 0) == (
        "<n> validation error for Parcel size Input should be <q> "
        "[type=literal_error, input_value=<q>, input_type=str] For further information visit <url>"
    )


def test_a_kind_in_brackets_does_not_end_another_message():
    assert make_template("job [type=export] has no owner") == "job [type=export] has no owner"


@pytest.mark.parametrize("length", [21, 22])
def test_nearly_all_random_ids_are_one_error(length):
    generator, letters = random.Random(1), string.ascii_letters + string.digits + "-_"
    ids = ["".join(generator.choices(letters, k=length)) for _ in range(300)]
    templates = [make_template(f"parcel {each} is lost") for each in ids]
    assert templates.count("parcel <n> is lost") >= 0.98 * len(ids)


@pytest.mark.parametrize(
    "word", ["V1StGXR8_ZdHi-myT5kqa", "-kQzTbW_xLpRvNcYdHjM-", "42-XbQw_9zLkTpVnRcY7m"]
)
def test_a_title_shows_no_part_of_a_random_id(word):
    assert sign(ErrorRecord(message=f"parcel {word} is lost")).title == "Error: parcel <id> is lost"


@pytest.mark.parametrize(
    ("word", "template"),
    [
        ("bert-base-multilingual-uncased", None),
        ("findByIdAndOrgIdOrderById_cached", None),
        ("xmlRelaxNGParserCtxtPtr", None),
        ("IX_OrderLines_CustomerId", None),
        ("Access-Control-Allow-Origin", None),
        ("Meta-Llama-3-8B-Instruct", "Meta-Llama-<n>-Instruct"),
        ("Job-3fa85f64-5717-4562-b3fc-2c963f66afa6", "Job-<n>"),
        ("upload_failed_Ab3dE9fG1hJ2", "upload_failed_<n>"),
    ],
)
def test_a_name_that_a_person_has_chosen_is_no_random_id(word, template):
    assert make_template(f"no {word} here") == f"no {template or word} here"
