"""`follow --pods` reads a real API server with its shipped Role: `python -m tests.compatibility.kubernetes`.

`etcd`, `kube-apiserver` and `kube-controller-manager` must be in PATH. `make compatibility-kubernetes` installs them
from conda-forge. They listen on loopback. No kubelet runs, so this program writes the statuses and events of pods.
"""

import json
import ssl
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import httpx
import psutil

from tests.compatibility.chat import free_addresses
from tests.fleet.machines import Machine, wait_for
from tests.fleet.pods import read_manifests
from tests.integration.client.pod_reader import NAMESPACE, make_account, make_command
from tests.unit import pod_statuses as pods

POD_COUNT, TURNS = 5_000, 3
MAX_MEBIBYTES = 100
ACCOUNT = "error-aggregator-pod-kills"


class Cluster:
    def __init__(self, folder, stack):
        self._folder, self._stack = folder, stack
        make_account(folder)
        (folder / "tokens").write_text("admin,admin,1,system:masters\n")
        self._etcd, peer, address = free_addresses(3)
        self.port = address.partition(":")[2]
        self._start(
            f"etcd --data-dir etcd --listen-client-urls http://{self._etcd} --listen-peer-urls http://{peer} "
            f"--advertise-client-urls http://{self._etcd}"
        )
        self.http = httpx.Client(
            base_url=f"https://{address}",
            headers={"Authorization": "Bearer admin"},
            verify=ssl.create_default_context(cafile=folder / "ca.crt"),
            trust_env=False,
            timeout=60,
        )
        self.start_server()

    def _start(self, command):
        log = self._stack.enter_context(open(self._folder / f"{command.split()[0]}.log", "a"))  # noqa: SIM115
        process = subprocess.Popen(command.split(), cwd=self._folder, stdout=log, stderr=log)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process

    def start_server(self):
        self.server = self._start(
            f"kube-apiserver --etcd-servers http://{self._etcd} --bind-address 127.0.0.1 --secure-port {self.port} "
            "--advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 10.0.0.0/24 "
            "--tls-cert-file ca.crt --tls-private-key-file ca.crt --token-auth-file tokens --authorization-mode RBAC "
            "--service-account-key-file ca.crt --service-account-signing-key-file ca.crt "
            "--service-account-issuer cluster --disable-admission-plugins ServiceAccount"
        )
        wait_for(self._is_ready)

    def kill_server(self):
        """The next server can use the port only after this server has ended."""
        self.server.kill()
        self.server.wait()

    def _is_ready(self):
        with suppress(httpx.TransportError):
            return self.http.get("/readyz").is_success

    def start_job_controller(self):
        cluster = {"server": str(self.http.base_url), "certificate-authority": "ca.crt"}
        config = {
            "clusters": [{"name": "local", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": "admin"}}],
            "contexts": [{"name": "local", "context": {"cluster": "local", "user": "admin"}}],
            "current-context": "local",
        }
        (self._folder / "kubeconfig").write_text(json.dumps(config))
        return self._start(
            "kube-controller-manager --kubeconfig kubeconfig --controllers job --secure-port 0 --leader-elect=false"
        )

    def call(self, method, path, body=None, version="v1", **query):
        root = "/apis" if "/" in version else "/api"
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        url = f"{root}/{version}/namespaces/{NAMESPACE}/{path}"
        answer = self.http.request(method, url, json=body, params=query, headers={"Content-Type": kind})
        assert answer.is_success, answer.text
        return answer

    def apply(self, name):
        for each in read_manifests(name):
            path = f"{each['kind'].lower()}s"
            answer = self.call("POST", path, each, each["apiVersion"], fieldValidation="Strict")
            assert "Warning" not in answer.headers, answer.headers["Warning"]

    def set_status(self, name, status):
        self.call("PATCH", f"pods/{name}/status", {"status": status})

    def play(self, name, statuses):
        """Return the id of the pod."""
        uid = self.call("POST", "pods", pods.make_pod(name)).json()["metadata"]["uid"]
        for status in statuses:
            self.set_status(name, status)
        return uid

    def announce_eviction(self, name, uid, message):
        about = {"kind": "Pod", "name": name, "namespace": NAMESPACE, "uid": uid}
        event = {"involvedObject": about, "reason": "Evicted", "message": message, "count": 1}
        self.call("POST", "events", {"metadata": {"generateName": name}, **event})

    def delete(self, name):
        self.call("DELETE", f"pods/{name}", gracePeriodSeconds=0)


def start_reader(cluster, folder, invitation, stack):
    """Start it as the manifest does, behind `exec` and with a private node. Return its own process."""
    token = cluster.call("POST", f"serviceaccounts/{ACCOUNT}/token", {"spec": {}}).json()["status"][
        "token"
    ]
    (folder / "token").write_text(token)
    variables = {
        "PATH": "/usr/bin:/bin",
        "AGGREGATOR_INVITATION": invitation,
        "AGGREGATOR_SOCKET": str(folder / "absent.sock"),
        "AGGREGATOR_SPOOL": str(folder / "spool"),
        "XDG_STATE_HOME": tempfile.mkdtemp(dir=folder),  # Each pod has its own volume.
    }
    command = [sys.executable, "-m", "aggregator", "exec", "--", *make_command(folder, cluster.port)]
    log = folder / "reader.log"
    with log.open("w") as file:
        process = stack.enter_context(subprocess.Popen(command, env=variables, stderr=file))
    stack.callback(lambda: print(log.read_text()))
    stack.callback(process.terminate)
    wait_for(lambda: log.read_text().count("in the namespace") == 4)
    return next(each for each in psutil.Process(process.pid).children() if str(folder) in each.cmdline())


def expect(machine, expected):
    def count():
        return {row.title: row.count for row in machine.control.errors()}

    with suppress(AssertionError):
        wait_for(lambda: count() == expected)
    time.sleep(3)  # A kill that is reported twice would arrive now.
    assert count() == expected, count().items() ^ expected.items()


def play_evictions(cluster):
    """Each pod has an event, which the server must select with the rights of the shipped Role."""
    running = [pods.status(pods.RUNNING)]
    uid = cluster.play("deleted", running)
    cluster.announce_eviction("both", cluster.play("both", running), pods.LOW_MEMORY)
    cluster.set_status("both", pods.stopped_cleanly(pods.LOW_MEMORY))
    cluster.announce_eviction("refused", cluster.play("refused", []), pods.REFUSED)
    cluster.delete("deleted")
    cluster.announce_eviction("deleted", uid, pods.OWN_LIMIT)
    return {f"main (both) {pods.NO_MEMORY}": 1, f"main (deleted) {pods.NO_DISK}": 1}


def play_kills(cluster):
    """Return the count of each error that the fleet must have."""
    expected = {}
    for name, (statuses, kills) in pods.STORIES.items():
        cluster.play(name, statuses)
        expected |= {f"main ({name}) {kill}": len(kills) for kill in kills}
    cluster.play("stuck", [pods.status(pods.RUNNING)])
    about = {"kind": "Pod", "name": "stuck", "namespace": NAMESPACE}
    for name, message in (("probe", pods.LIVENESS), ("stop", "Stopping container main")):
        event = {"involvedObject": about, "reason": "Killing", "message": message, "count": 1}
        cluster.call("POST", "events", {"metadata": {"name": name}, **event})
        cluster.call("PATCH", f"events/{name}", {"count": 2})
    cluster.delete("memory")
    controller = cluster.start_job_controller()
    template = {"spec": pods.make_pod("night")["spec"] | {"restartPolicy": "Never"}}
    del template["spec"]["nodeName"]
    job = {"activeDeadlineSeconds": 2, "parallelism": 3, "template": template}
    cluster.call("POST", "jobs", {"metadata": {"name": "night"}, "spec": job}, "batch/v1")
    wait_for(lambda: '"Failed"' in cluster.call("GET", "jobs/night", version="batch/v1").text)
    controller.kill()
    return expected | {
        "main (stuck) was killed: it failed its liveness probe": 2,
        "main (night) reached its time limit: Kubernetes stopped its Job": 1,
    }


def add_pod(cluster, name, is_killed):
    """With its variables and the server's own fields, this pod has about 10 kB."""
    pod = pods.make_pod(name, "crowd")
    variables = [{"name": f"OPTION_{n}", "value": f"value {n} of the pod {name}"} for n in range(60)]
    pod["spec"]["containers"][0]["env"] += variables
    cluster.call("POST", "pods", pod)
    cluster.set_status(name, pods.status(pods.FIRST if is_killed else pods.RUNNING))


def measure_memory(cluster, start):
    """Replace all pods several times. Every tenth pod runs out of memory."""

    def replace_pod(number):
        if number >= POD_COUNT:
            cluster.delete(f"crowd-{number - POD_COUNT}")
        add_pod(cluster, f"crowd-{number}", is_killed=number % 10 == 0)

    reader, peaks = None, []
    for turn in range(TURNS + 1):
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(replace_pod, range(turn * POD_COUNT, (turn + 1) * POD_COUNT)))
        reader = reader or start()
        peak = Path(f"/proc/{reader.pid}/status").read_text().partition("VmHWM:")[2].split()[0]
        peaks.append(int(peak) / 1024)
        print(f"after {turn * POD_COUNT:,} replaced pods: a peak of {peaks[-1]:.1f} MiB")
    assert peaks[-1] <= min(MAX_MEBIBYTES, peaks[1] + 1)


def main():
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster, machine = Cluster(folder, stack), Machine(folder / "full", stack).found()
        invitation = machine.invite("--light").strip()
        labels = {"pod-security.kubernetes.io/warn": "restricted"}
        cluster.http.post("/api/v1/namespaces", json={"metadata": {"name": NAMESPACE, "labels": labels}})
        cluster.apply("pod-kills.yaml")
        cluster.apply("job.yaml")
        cluster.call("DELETE", "jobs/train", version="batch/v1", propagationPolicy="Background")
        cluster.play("earlier", [pods.status(pods.FIRST)])
        with ExitStack() as running:
            reader = start_reader(cluster, folder, invitation, running)
            expected = play_evictions(cluster) | play_kills(cluster)
            expect(machine, expected)
            # The reader is frozen, so that it misses a kill while it has no watch.
            reader.suspend()
            running.callback(reader.resume)  # After a failure, a frozen reader would never end.
            cluster.kill_server()
            cluster.start_server()
            cluster.play("missed", [pods.status(pods.FIRST)])
            cluster.kill_server()
            reader.resume()
            cluster.start_server()
            cluster.play("later", [pods.status(pods.FIRST)])
            expected |= {f"main ({name}) {pods.MEMORY}": 1 for name in ("missed", "later")}
            expect(machine, expected)
        cluster.play("between", [pods.status(pods.FIRST)])
        cluster.call("PATCH", "events/probe", {"count": 3})
        expected[f"main (between) {pods.MEMORY}"] = 1
        expected["main (stuck) was killed: it failed its liveness probe"] = 3
        with ExitStack() as running:
            start_reader(cluster, folder, invitation, running)
            expect(machine, expected)
        print(machine.run("errors"))
        measure_memory(cluster, lambda: start_reader(cluster, folder, invitation, stack))
        expect(machine, expected | {f"main (crowd) {pods.MEMORY}": (TURNS + 1) * POD_COUNT // 10})
        print("Each kill was reported once.")


if __name__ == "__main__":
    main()
