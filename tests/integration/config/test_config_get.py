"""`config get` warns about the setting that it shows."""

import pytest

from tests.integration.run_cli import Home


@pytest.mark.long
async def test_a_duration_without_unit_has_a_warning_beside_its_value(tmp_path):
    home = Home(tmp_path)
    home.config.write_text("[bundle]\ninterval = 20\n")
    ran = await home.run("config", "get", "bundle.interval")
    assert ran.out == "20s\n"
    assert "has no unit" in ran.err
    assert not (await home.run("config", "get", "bundle.threshold")).err
