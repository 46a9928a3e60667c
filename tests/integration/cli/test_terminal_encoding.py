"""Output on a terminal that cannot show every character."""

import pytest

from tests.integration.run_cli import Home

ASCII = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}


@pytest.mark.parametrize("variables", [ASCII, {"PYTHONIOENCODING": "latin-1"}])
@pytest.mark.long
async def test_text_is_escaped_and_json_keeps_its_value(tmp_path, variables):
    home = Home(tmp_path, **variables)
    assert (await home.run("config", "set", "filing.title", "障 🔥")).code == 0
    assert (await home.run("config", "get", "filing.title")).out == "\\u969c \\U0001f525\n"
    home.config.write_text('filing.title = "é … 🔥"', "utf-8")
    assert (await home.run("config", "get", "filing.title", "--json")).json["value"] == "é … 🔥"
