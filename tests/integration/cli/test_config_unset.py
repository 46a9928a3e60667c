"""`config unset` removes a setting from the file, and reloads the running node."""

from types import SimpleNamespace

from node.cli.command import DONE
from node.cli.settings.config import RELOADED, change
from node.config import SETTINGS


def test_every_setting_can_be_removed(tmp_path):
    path = tmp_path / "config.toml"
    path.write_text('[pulls]\ncheck = ["make", "test"]\nengine = ["agent"]\n')
    node = SimpleNamespace(
        status=lambda: SimpleNamespace(config_files=[str(path)]),
        reload=lambda: SimpleNamespace(restart=[]),
    )
    cli = SimpleNamespace(
        config_path=path, environment={}, node=node, places=SimpleNamespace(directory=tmp_path)
    )

    answer = change(cli, dict.fromkeys(SETTINGS))

    assert (answer.code, answer.value.node, answer.value.warnings) == (DONE, RELOADED, [])
    assert path.read_text() == "[pulls]\n"
