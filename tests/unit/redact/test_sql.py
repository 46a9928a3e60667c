"""The values of SQL statements are masked in the forms of common libraries, and each row gives the same error."""

import pytest

from aggregator.base.steps import finish
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord
from aggregator.records.sample import redact_in_steps
from aggregator.redact.sql import mask_sql, mask_sql_lines
from aggregator.signature import sign

ROWS = (("Ada Quill", "plum-tiger"), ("Ben", "maple (otter), moss"), ("Cy de Marsh", "lantern7"))
INSERT = 'insert into "members" ("name", "word", "plan") values'
MYSQL_INSERT = "insert into `members` (`name`, `word`, `plan`) values"
LARAVEL = "SQLSTATE[23000]: Column 'plan' cannot be null (Connection: mysql, SQL:"

# `<a>` and `<b>` stand for the values of a row.
MESSAGES = {
    "SQLAlchemy": f"(sqlite3.IntegrityError) NOT NULL\n[SQL: {INSERT} (?, ?, ?)]\n[parameters: ('<a>', '<b>', None)]\n"
    "(Background on this error at: https://sqlalche.me/e/20/gkpj)",
    "SQLAlchemy with names": f"failed\n[SQL: {INSERT} (%(n)s, %(w)s)]\n[parameters: {{'n': '<a>', 'w': '<b>'}}]",
    "psycopg, row": 'null value in column "plan"\nDETAIL:  Failing row contains (7, <a>, <b>, null).',
    "psycopg, COPY row": 'missing data for column "plan"\nCONTEXT:  COPY members, line 7: ""<a>",\n"<b>""',
    "psycopg, COPY value": 'value too long\nCONTEXT:  COPY members, line 7, column word: "<b>"\n',
    "psycopg, key": 'violates unique constraint "u"\nDETAIL:  Key (name, word)=(<a>, <b>) already exists.',
    "psycopg, line": "column \"plan\" does not exist\nLINE 1: ...word, plan) VALUES ('<a>', '<b>', NULL)\n   ^",
    "psycopg, type": "invalid input syntax for type integer: \"<b>\"\nCONTEXT:  unnamed portal parameter $1 = '<b>'",
    "psycopg, cut": "column \"agee\" does not exist\nLINE 1: ...<a>', word = '<b>', agee = 3 w...\n   ^",
    "psycopg, JSON": 'invalid input syntax for type json\nDETAIL:  Token "<a>" is invalid.\n'
    'CONTEXT:  JSON data, line 1: {"w": <b>...',
    "psycopg, date": 'date/time field value out of range: "<b>"',
    "psycopg, array": 'malformed array literal: "<b>"',
    "SQL Server, type": "Conversion failed when converting the varchar value '<a>' to data type int.",
    "asyncpg": "invalid input for query argument $2: '<b>' ('str' object cannot be interpreted as an integer)",
    "PyMySQL": "(1062, \"Duplicate entry '<a>-<b>' for key 'members.name'\")",
    "MySQL, type": "Incorrect integer value: '<b>' for column 'plan' at row 1",
    "SQL Server": "Cannot insert duplicate key in object 'dbo.members'. The duplicate key value is (<a>).",
    "Drizzle": f"Failed query: {INSERT} ($1, $2, $3)\nparams: <a>,<b>,",
    "Drizzle, short": "Failed query: select f($1)\nparams: <a>,<b>",
    "Drizzle, JSON": 'Failed query: update "m" set "params" = $1, "w" = $2\nparams: ["x"],<a>,\n<b>',
    "Knex": f"{MYSQL_INSERT} ('<a>', '<b>', NULL) - Column 'plan' cannot be null",
    "Knex, select": "select * from `members` where `name` = '<a>' and `word` in ('<b>', 'x') - no such table",
    "MariaDB for Node.js": f"Column 'plan' cannot be null\nsql: {MYSQL_INSERT} (?, ?) - parameters:['<a>','<b>']",
    "Laravel": f"{LARAVEL} {MYSQL_INSERT} (<a>, <b>, ?))",
    "Laravel, update": f"{LARAVEL} update `members` set `word` = <b>, `plan` = ? where `name` = <a> limit 1)",
    "Doctrine": f'An exception occurred while executing \'{INSERT} (?, ?, ?)\' with params ["<a>", "<b>", null]:\n\n'
    "SQLSTATE[23000]: Column 'plan' cannot be null",
    "Yii": f"Column 'plan' cannot be null\nThe SQL being executed was: {MYSQL_INSERT} ('<a>', '<b>', NULL)",
    "Active Record": "Mysql2::Error: no plan: UPDATE `members` SET `word` = '<b>' WHERE `name` = '<a>'",
    "JDBC": f"Batch entry 0 {INSERT} (('<a>'), ('<b>'), (NULL)) was aborted: ERROR: null value in column \"plan\"",
    "DbUtils": f"Column 'plan' cannot be null Query: {MYSQL_INSERT} (?, ?, ?) Parameters: [<a>, <b>, null]",
    "EclipseLink": f"Error Code: 1048\nCall: {INSERT} (?, ?, ?)\n\tbind => [<a>, <b>, null]\nQuery: InsertObjectQuery",
    "OpenJPA": f"no plan {{prepstmnt 12 {INSERT} (?, ?) [params=(String) <a>, (String) <b>]}} [code=0, state=23502]",
    "Jdbi": f'no plan [statement:"{INSERT} (:n, :w)", arguments:{{positional:{{}}, named:{{n:<a>,w:<b>}}, finder:[]}}]',
}
LOGS = {
    "SQLAlchemy": [f"INFO {INSERT} (?, ?)", "INFO [generated in 0.00011s] ('<a>', '<b>')"],
    "Django": [f"DEBUG (0.001) {INSERT} ('<a>', '<b>'); args=('<a>', '<b>'); alias=default"],
    "peewee": [f"DEBUG ('{INSERT} (?, ?)', ['<a>', '<b>'])"],
    "PostgreSQL": ["DETAIL:  parameters: $1 = '<a>', $2 = '<b>'"],
    "Drizzle": [f"Error: Failed query: {INSERT} ($1, $2)", "params: <a>,<b>", "    at run (db.js:1:2)"],
    "Drizzle's logger": [f'Query: {INSERT} ($1, $2) -- params: ["<a>", "<b>"]'],
    "Node.js, properties": [
        f"  query: '{INSERT} (?, ?)',",
        "  parameters: [",
        "    '<a>',",
        "    '<b>'",
        "  ],",
    ],
    "mysql2": [f"  sql: \"{MYSQL_INSERT} ('<a>', '<b>', NULL)\""],
    "TypeORM": [f'query failed: {INSERT} (?, ?) -- PARAMETERS: ["<a>","<b>",null]'],
    "Sequelize": [f'Executing (default): {INSERT} ($1,$2); "<a>", "<b>"'],
    "Sequelize, properties": [
        "  name: 'SequelizeUniqueConstraintError',",
        "      value: '<a>',",
        "        dataValues: { name: '<a>', word: '<b>' },",
        "  fields: { name: '<a>' },",
        f"  sql: '{INSERT} ($1,$2);'",
    ],
    "Knex": [f"{{\n  bindings: [ '<a>', '<b>' ],\n  sql: '{INSERT} (?, ?)'\n}}"],
    "Prisma": ['Query: SELECT "id" FROM "members" WHERE "name" = $1', 'Params: ["<a>","<b>"]'],
    "JSON": ['{"sql":"select * from m where n = ?","bindings":["<a>","<b>"],"level":"error"}'],
    "Doctrine": [
        f'Executing statement: {INSERT} (?, ?) (parameters: array{{"1":"<a>","2":"<b>"}}, types: [])'
    ],
    "Rails": [f'  Member Create (0.4ms)  {INSERT} ($1, $2)  [["name", "<a>"], ["word", "<b>"]]'],
    "MyBatis": [f"==>  Preparing: {INSERT} (?, ?)", "==> Parameters: <a>(String), <b>(String)"],
    "Hibernate 5": ["TRACE binding parameter [1] as [VARCHAR] - [<a>]"],
    "Hibernate 6": ["TRACE binding parameter (2:VARCHAR) <- [<b>]"],
}


def fill(text, row):
    return text.replace("<a>", row[0]).replace("<b>", row[1])


def find_values(text):
    return [
        word
        for word in ("Ada", "Quill", "plum", "Ben", "otter", "moss", "Marsh", "lantern")
        if word in text
    ]


def store(**fields):
    return finish(redact_in_steps(ErrorRecord(**fields), {}))


@pytest.mark.long
@pytest.mark.parametrize("form", MESSAGES.values(), ids=MESSAGES)
def test_values_in_a_message_are_neither_stored_nor_in_the_title(form):
    for row in ROWS:
        text = fill(form, row)
        stored = store(message=text, messages=[text], logs=[text], context={"logged": text})
        assert find_values(f"{stored} {sign(ErrorRecord(message=text)).title}") == []
        assert mask_sql(stored.message) == stored.message


@pytest.mark.long
@pytest.mark.parametrize("form", MESSAGES.values(), ids=MESSAGES)
def test_each_row_gives_the_same_error(form):
    rows = (("Ada Quill", "plum-tiger"), ("Ben", "maple otter"))
    assert len({sign(ErrorRecord(message=fill(form, row))).name for row in rows}) == 1


@pytest.mark.long
@pytest.mark.parametrize("form", LOGS.values(), ids=LOGS)
def test_values_in_log_lines_are_not_stored(form):
    for row in ROWS:
        logs = store(
            message="failed", logs=["before", *(fill(line, row) for line in form), "after"]
        ).logs
        assert find_values(str(logs)) == []
        assert (logs[0], logs[-1]) == ("before", "after")
        assert mask_sql_lines(logs) == logs


@pytest.mark.parametrize(
    ("name", "masked"),
    [
        ("Drizzle", f"Failed query: {INSERT} ($1, $2, $3)\nparams: [masked]"),
        (
            "psycopg, COPY row",
            'missing data for column "plan"\nCONTEXT:  COPY members, line 7: "[masked]"',
        ),
        ("Knex", f"{MYSQL_INSERT} ('[masked]', '[masked]', NULL) - Column 'plan' cannot be null"),
        ("PyMySQL", "(1062, \"Duplicate entry '[masked]' for key 'members.name'\")"),
        (
            "Laravel, update",
            f"{LARAVEL} update `members` set `word` = [masked], `plan` = ? where `name` = [masked] limit 1)",
        ),
    ],
)
def test_statement_and_reason_stay(name, masked):
    assert mask_sql(fill(MESSAGES[name], ROWS[0])) == masked


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        'Key (order_id)=(70413) is not present in table "orders".',
        'SELECT "name" FROM "orders" WHERE "id" = 70413 AND deleted = 0 LIMIT 100',
        f'{INSERT} ($1, $2, default), ($3, now(), NULL) returning "id"',
        "select one from ('red', 'green'), params: 3",
        "cannot update the cache: invalid params: ['size']",
        "failed to read from kafka where topic='orders', offset = 123456",
        "API CALL failed (5003): {'error': 'rate_limited', 'code': 'too_many'}",
        "SELECT failed: KeyError('country')",
        "Duplicate entry 'web' in the configuration",
        "Failed query: select 1\nparams: ",
        f"{LARAVEL} select * from `a` inner join `b` on `a`.`id` = `b`.`a_id`)",
    ],
)
def test_text_without_values_stays(text):
    assert mask_sql(text) == text


@pytest.mark.parametrize(
    "start",
    [
        *("Insert into m (", "\u0130NSERT INTO m (", "\u0131n\u017fert into m (", "replace into m ("),
        *(
            "MERGE INTO m USING (",
            "update m set a = ",
            "delete from m where a = ",
            "SELECT f(",
            "CALL f(",
        ),
        *("VALUES (", "Failed query: f(", "LINE 1: f(", "the right syntax to use near 'a = "),
    ],
)
def test_shortcuts_skip_no_kind_of_statement(start):
    assert mask_sql_lines(["before", f"{start}'Ada'"]) == ["before", f"{start}'[masked]'"]


def test_long_numbers_are_masked_unless_they_are_ids():
    statement = "UPDATE cards SET pin = {}, tries = 3 WHERE owner_id = 70413"
    assert mask_sql(statement.format(4711)) == statement.format("[masked]")


def test_list_that_was_cut_off_does_not_swallow_the_log():
    lines = [f"{INSERT} (?, ?)", "Parameters: ['Ada', 'pl", "out of memory"]
    assert mask_sql_lines(lines)[1:] == ["Parameters: [masked]", "out of memory"]


def test_label_of_a_later_message_stays():
    lines = [f"{INSERT} (?, ?)", "done", "training with params: lr=0.1"]
    assert mask_sql_lines(lines) == lines


@pytest.mark.parametrize("everything", [False, True])
def test_sample_of_an_earlier_release_is_masked_when_it_leaves_the_fleet(everything):
    record = ErrorRecord(message=fill(MESSAGES["Drizzle"], ROWS[0]))
    assert find_values(str(select_public(record, everything=everything))) == []


def test_statements_that_differ_stay_apart():
    forms = (MESSAGES["Drizzle"], MESSAGES["Drizzle"].replace("insert", "replace"))
    assert len({sign(ErrorRecord(message=fill(form, ROWS[0]))).name for form in forms}) == 2
