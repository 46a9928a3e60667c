"""`node.name`: the name of this machine."""

import os

import pytest

from node.config import ConfigError, load


def name_of(tmp_path, setting="", **variables):
    path = tmp_path / "config.toml"
    path.write_text(f"[node]\n{setting}\n")
    return load(path, variables).config.node.machine_name


def test_machine_name_comes_from_the_variable_the_file_or_the_host(tmp_path):
    assert name_of(tmp_path) == os.uname().nodename
    assert name_of(tmp_path, 'name = " gpu-7 "') == "gpu-7"
    assert name_of(tmp_path, "name = 7") == "7"
    assert name_of(tmp_path, 'name = "gpu-7"', AGGREGATOR_NODE_NAME="gpu-8\n") == "gpu-8"
    assert name_of(tmp_path, AGGREGATOR_NODE_NAME="") == os.uname().nodename


def test_long_name_of_a_kubernetes_host_is_shortened(tmp_path):
    name = "gke-training-pool-a100-5f3c9d1e-x7kq.europe-west4-a.c.example-project.internal"
    assert name_of(tmp_path, AGGREGATOR_NODE_NAME=name) == name[:64]


@pytest.mark.parametrize("name", ["gpu 7", "gpu\x1b[31m", "gpu\n7", "gpu\u202e7", "g" * 254])
def test_invalid_name_is_refused_with_an_example(tmp_path, name):
    with pytest.raises(ConfigError, match=r'node\.name is .*expected a name such as "gpu-7"'):
        name_of(tmp_path, AGGREGATOR_NODE_NAME=name)
