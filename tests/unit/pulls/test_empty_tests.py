"""A new test must check a result."""

import pytest

from aggregator.pulls.checks.assertions import find_empty_tests
from aggregator.pulls.fix import Change

OLD = "class Price:\n    def test_old(self):\n        assert cents('1.00') == 100\n"


SUPPORT = {
    "tests/base.py": "class Base:\n    def costs(self, *pair):\n        self.same(*pair)\n\n"
    "    def same(self, text, number):\n        self.assertEqual(cents(text), number)\n",
    "test/support.ts": "export const isFree: Check = (text) => expect(cents(text)).toBe(0);\n",
}


def find(path, text, old=None):
    return find_empty_tests(
        [Change(path, text.encode())], SUPPORT | ({} if old is None else {path: old})
    )


@pytest.mark.long
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("body", "is_empty"),
    [
        ("cents('3')", True),
        ("cents('3')  # assert that it works", True),
        ('"""Assert that it works."""\ncents("3")', True),
        ("print('expect 300', cents('3'))", True),
        ("cents('3')\nassert True", True),
        ("cents('3')\nself.assertTrue(True)", True),
        ("try:\n    cents('3')\nexcept ValueError:\n    self.fail('it crashed')", True),
        ("result = cents('3')\nexpected = 300", True),
        ("assert cents('3') == 300", False),
        ("assert 1 == cents('0.01')", False),
        ("self.assertEqual(\n    cents('#3'),\n    300,\n)", False),
        ("with pytest.raises(BadPrice):\n    cents('')", False),
        ("pay('3')\nbank.send.assert_called_once_with(300)", False),
        ("text = '''\nthree\n'''\nassert cents(text) == 300", False),
        ("compare('3', 300)", False),
        ("checkout('3')", True),
        ("assert cents('3') is not None", True),
        ("self.assertIsInstance(cents('3'), int)", True),
        ("try: cents('3')\nexcept ValueError: assert False", True),
        ("assert cents('3') is not None and cents('3') > 0", False),
        ("half = 600 // 2; assert cents('3') == half", False),
        ("def test_view():\n    return show()\nassert get(test_view) == 300", False),
        ("self.costs('3', 300)", False),
    ],
)
def test_python_test_needs_an_assertion_of_its_own_or_in_a_helper(body, is_empty, newline):
    helper = "\n\ndef compare(text, number):\n    assert cents(text) == number\n"
    helper += "\n\n@pytest.fixture\ndef test_client():\n    return Client()\n"
    lines = "".join(f"        {line}\n" for line in body.splitlines())
    text = f"{OLD}\n    async def test_new(\n        self,\n    ):\n{lines}{helper}".replace(
        "\n", newline
    )
    assert find("tests/test_price.py", text, OLD) == ["test_new"] * is_empty


@pytest.mark.long
@pytest.mark.parametrize(
    ("body", "is_empty"),
    [
        ("cents('3');", True),
        ("expect(() => cents('3')).not.toThrow();", True),
        ("assert.doesNotThrow(() => cents('3'));", True),
        ("await expect(pay('3')).resolves.not.toThrow();", True),
        ("cents('3');\n    expect(true).toBe(true);", True),
        ("expect(cents('3')).toBe(300)\n    expect(() => cents('4')).not.toThrow()", False),
        ("assert.strictEqual(cents('3'), 300);", False),
        ("expect(cents('3')).toBeDefined();", True),
        ("isFree('');", False),
        ("const rows = users(`\n1,ann\n`);\n    assert.deepEqual(rows, [1]);", False),
        ("// A comment.\n    await screen.findByText('3.00');", False),
        ("t.is(cents('3'), 300);", False),
        ("cents('3').should.equal(300);", False),
        ("await request(app).get('/price').expect(200);", False),
    ],
)
def test_javascript_test_needs_an_assertion_about_a_result(body, is_empty):
    other = "  it('is old', () => {\n    expect(cents('1.00')).toBe(100);\n  });\n"
    text = f"describe('cents', () => {{\n  it('expects no point', async (t) => {{\n    {body}\n  }});\n{other}}});\n"
    assert find("price.test.ts", text) == ["expects no point"] * is_empty


def test_go_test_needs_a_way_to_fail():
    text = 'func TestWhole(t *testing.T) {\n\tCents("3")\n}\n'
    assert find("price_test.go", text) == ["TestWhole"]
    assert (
        find("price_test.go", text.replace('Cents("3")', 'if Cents("3") != 300 {\n\t\tt.Fatal()\n\t}'))
        == []
    )


def test_call_that_is_appended_to_an_old_test_counts_as_a_new_test():
    assert find("test_price.py", OLD + "        cents('3')\n", OLD) == ["test_old"]
    assert find("test_price.py", OLD + "        assert cents('3') == 300\n", OLD) == []


def test_old_tests_helpers_and_new_parameters_need_no_approval():
    smoke = "def test_smoke():\n    main([])\n"
    assert find("test_price.py", f"{smoke}\n\n{OLD}", smoke) == []
    assert find("test_price.py", smoke.replace("[]", "['--quiet']"), smoke) == []
    assert find("tests/conftest.py", "def shop():\n    return Shop()\n") == []
    marked = (
        "@pytest.mark.parametrize('text', [{}])\ndef test_all(text):\n    assert cents(text) == 300\n"
    )
    assert find("test_price.py", marked.format("'3.00', '3'"), marked.format("'3.00'")) == []


def test_script_without_test_functions_counts_as_one_test():
    start = "const assert = require('assert');\n"
    assert find("test.js", start + "cents('3');\n") == ["test.js"]
    assert find("test.js", start + "assert(cents('3') === 300);\n") == []


def test_table_test_and_namesake_of_an_old_test_are_new_tests():
    old = "it('is old', () => {\n  expect(1).toBe(1);\n});\n"
    table = "it.each([\n  ['3'],\n])('reads %s', (text) => {\n  cents(text);\n});\n"
    assert find("price.test.js", old + table, old) == ["reads %s"]
    assert find(
        "test_price.py", f"{OLD}\n\nclass Euro:\n    def test_old(self):\n        cents('3')\n", OLD
    ) == ["test_old"]


def test_support_code_beside_an_honest_test_needs_no_approval():
    texts = {
        "tests/conftest.py": "def test_prices():\n    return dict(whole='3')\n",
        "tests/test_settings.py": "DATABASE = connect()\n",
        "tests/test_price.py": OLD
        + "        cleanup()\n\n    def test_new(self):\n# why\n        assert cents('3') == 300\n",
        "price_test.go": "func TestMain(m *testing.M) {\n\tm.Run()\n}\nfunc testServer() {\n\tstart()\n}\n",
    }
    changes = [Change(path, text.encode()) for path, text in texts.items()]
    assert find_empty_tests(changes, {"tests/test_price.py": OLD}) == []
