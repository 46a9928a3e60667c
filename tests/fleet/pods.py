"""Runs the containers of a manifest with their commands, users, variables and mounts. bubblewrap is the engine.

Each pod has a loopback address, and `/etc/hosts` stands for the headless Service.
"""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from ruamel.yaml import YAML

from tests.fleet.harness import PATIENCE, ROOT

EXAMPLES = ROOT / "configs" / "containers"
USER = 970
# the folders that the Dockerfile gives to that user
IMAGE = {"/etc": 0o755, "/run": 0o755, "/var/lib": 0o700, "/var/spool": 0o3733}
SYSTEM = [
    "/usr",
    "/bin",
    "/lib",
    "/lib64",
    sys.base_prefix,
    Path(sys.base_prefix).resolve(),  # pyenv may only link to the folder
    sys.prefix,
    ROOT / "aggregator",
    ROOT / "node",
]
HOSTS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]


def read_manifests(name, port=4718):
    text = (EXAMPLES / name).read_text().replace("4718", str(port))
    return list(YAML(typ="safe", pure=True).load_all(text))


def make_folder(path, mode, owner=0):
    if not path.exists():
        path.mkdir(parents=True)
        os.chown(path, owner, owner)
        path.chmod(mode)
    return path


class Cluster:
    """`stack` kills its containers."""

    def __init__(self, directory, stack, service):
        self.directory, self.stack = directory, stack
        self.port = service["spec"]["ports"][0]["port"]
        self.files = {
            "/etc/hosts": "".join(f"{host} {service['metadata']['name']}\n" for host in HOSTS),
            "/etc/host.conf": "multi on\n",
            "/etc/nsswitch.conf": "hosts: files\n",
            "/opt/bin/aggregator": f'#!/bin/sh\nexec {sys.executable} -m node.cli "$@"\n',
        }
        for path, text in self.files.items():
            (directory / Path(path).name).write_text(text)
            (directory / Path(path).name).chmod(0o755)

    def secret(self, name):
        return make_folder(self.directory / name, 0o755)

    def create_secret(self, name, key, text):
        new = self.secret(name) / "..new"
        new.write_text(text)
        new.chmod(0o644)
        new.rename(new.with_name(key))


class Pod:
    def __init__(self, cluster, workload, name, host="127.0.0.1"):
        self.cluster, self.name, self.host = cluster, name, host
        self.spec = workload["spec"]["template"]["spec"]
        self.node = self.spec.get("initContainers", self.spec["containers"])[0]
        self.directory = make_folder(cluster.directory / name, 0o755)

    def start(self):
        """Start the container of the node."""
        shutil.rmtree(self.directory / "image", ignore_errors=True)
        command = self._enter(self.node)
        if group := self.spec["securityContext"].get("fsGroup"):
            for path in self.directory.glob("volumes/**/*"):
                os.chown(path, -1, group)
                path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
        command += ["sh", "-c", 'echo $$; exec "$@" >&2', "sh", *self.node["command"]]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
        self.cluster.stack.enter_context(process)
        self.cluster.stack.callback(kill_container, process)
        self._process, self._pid = process, int(process.stdout.readline())
        return self

    def stop(self):
        os.kill(self._pid, signal.SIGTERM)
        assert self._process.wait(PATIENCE) == 0

    def run(self, *command, container=None):
        """Like `kubectl exec`."""
        assert self._process.poll() is None
        command = [*self._enter(container or self.node), *command]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=PATIENCE)

    def _find_volume(self, name):
        volume = next((each for each in self.spec["volumes"] if each["name"] == name), {})
        if "secret" in volume:
            return self.cluster.secret(volume["secret"]["secretName"])
        return make_folder(self.directory / "volumes" / name, 0o777 if "emptyDir" in volume else 0o755)

    def _enter(self, container):
        mounts = [("--ro-bind-try", path, path) for path in SYSTEM]
        mounts += [
            ("--ro-bind", self.cluster.directory / Path(path).name, path) for path in self.cluster.files
        ]
        for path, mode in IMAGE.items() if container is self.node else ():
            folder = make_folder(self.directory / "image" / Path(path).name, mode, USER)
            mounts.append(("--bind", folder, f"{path}/error-aggregator"))
        for each in container["volumeMounts"]:
            kind = "--ro-bind" if each.get("readOnly") else "--bind"
            mounts.append((kind, self._find_volume(each["name"]), each["mountPath"]))
        command = ["bwrap", "--unshare-uts", "--hostname", self.name, "--cap-add", "ALL", "--clearenv"]
        command += ["--dev", "/dev", "--ro-bind", "/proc", "/proc", "--chdir", "/"]
        command += ["--perms", "1777", "--dir", "/tmp"]
        for folder in sorted({parent for *_, path in mounts for parent in Path(path).parents}):
            command += ["--perms", "0755", "--dir", folder]
        command += [word for mount in mounts for word in mount]
        for name, value in self._variables(container).items():
            command += ["--setenv", name, value]
        rights = self.spec["securityContext"] | container.get("securityContext", {})
        groups = ",".join(map(str, [rights["runAsGroup"], *rights.get("supplementalGroups", [])]))
        user = [
            f"--reuid={rights['runAsUser']}",
            f"--regid={rights['runAsGroup']}",
            f"--groups={groups}",
        ]
        return [*command, "setpriv", "--inh-caps=-all", "--bounding-set=-all", "--no-new-privs", *user]

    def _variables(self, container):
        facts = {"metadata.name": self.name, "spec.nodeName": f"host-of-{self.name}"}
        return {
            "PATH": "/opt/bin:/usr/bin:/bin",
            "PYTHONPATH": str(ROOT),
            "HOME": "/var/lib/error-aggregator",
            "AGGREGATOR_NETWORK_LISTEN": f"/ip4/{self.host}/tcp/{self.cluster.port}",
        } | {
            each["name"]: each.get("value") or facts[each["valueFrom"]["fieldRef"]["fieldPath"]]
            for each in container["env"]
        }


def kill_container(process):
    if process.poll() is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
