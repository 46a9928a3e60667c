"""The manifests in `configs/containers` are valid, and their commands set up a fleet as the manual says."""

import re
import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.fleet.fleet import Patient
from tests.fleet.founding import reserve
from tests.fleet.harness import ROOT
from tests.fleet.kubernetes_schema import find_violations
from tests.fleet.machines import wait_for
from tests.fleet.pods import EXAMPLES, HOSTS, Cluster, Pod, read_manifests
from tests.needs import needs_root, needs_sandbox

WORKER = "import aggregator; aggregator.install('crawler'); raise LookupError('no page today')"
MANUAL = (ROOT / "docs/reference/membership.md").read_text()
RENEWAL = re.search(r"```bash\n(store_invitation.*?)```", MANUAL, re.DOTALL)[1]
# Its invitation is the command that would have made it.
KUBECTL = """kubectl() {
    case $1 in
        exec) shift 3; $INVITE "$@" ;;
        create) echo "$4 $(cat)" ;;
        apply) sed 's/^/applied /' ;;
    esac
}
"""


def renew_secrets(invite="echo"):
    """The name and the content of each secret that the manual's lines apply."""
    script = f"INVITE={invite}\n{KUBECTL}{RENEWAL}"
    done = subprocess.run(["sh", "-c", script], stdout=subprocess.PIPE, text=True)
    return re.findall(r"applied (\S+) (.*)", done.stdout)


def test_renewal_applies_both_secrets_unless_invite_fails():
    assert [name for name, _ in renew_secrets()] == ["error-aggregator-full", "error-aggregator-light"]
    assert renew_secrets(invite="false") == []


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["full-nodes.yaml", "light-sidecar.yaml", "kubernetes.yaml", "pod-kills.yaml"]
)
def test_pod_fits_the_level_restricted_or_names_the_level_that_it_needs(name):
    pod = read_manifests(name)[-1]["spec"]["template"]["spec"]
    for container in (*pod.get("initContainers", ()), *pod["containers"]):
        rights = pod["securityContext"] | container["securityContext"]
        assert rights["runAsNonRoot"]
        assert rights["runAsUser"] > 0
        assert rights["seccompProfile"] == {"type": "RuntimeDefault"}
        assert rights["allowPrivilegeEscalation"] is False
        assert rights["capabilities"] == {"drop": ["ALL"]}
    forbidden = {key for volume in pod.get("volumes", ()) for key in volume} - {
        "name",
        "emptyDir",
        "secret",
    }
    assert bool(forbidden) == ("enforce=privileged" in (EXAMPLES / name).read_text())


@pytest.mark.long
@pytest.mark.parametrize("name", sorted({each.name for each in EXAMPLES.iterdir()} - {"compose.yaml"}))
def test_manifest_is_valid_by_the_schemas_of_kubernetes(name):
    for manifest in read_manifests(name):
        assert find_violations(manifest) == []


def test_job_starts_without_its_secret():
    (job,) = read_manifests("job.yaml")
    assert [each["secret"]["optional"] for each in job["spec"]["template"]["spec"]["volumes"]] == [True]
    assert "secretKeyRef" not in str(job)


def test_schemas_refuse_a_misspelled_field_and_a_wrong_type():
    (job,) = read_manifests("light-sidecar.yaml")
    (sidecar,) = job["spec"]["template"]["spec"]["initContainers"]
    assert sidecar["restartPolicy"] == "Always"
    sidecar |= {"restartPolicies": "Always", "command": "aggregator node"}
    assert len(find_violations(job)) == 2


def wait_control(pod):
    wait_for(lambda: pod.run("test", "-S", "/run/error-aggregator/ingest.sock").returncode == 0)
    return Patient(pod.directory / "volumes/data/state/control.sock")


@pytest.mark.long
@needs_root
@needs_sandbox
def test_pods_found_a_fleet_that_gets_the_last_error_of_a_job(tmp_path_factory):
    """This is expensive because each node and command in a container needs a new interpreter."""
    with ExitStack() as stack:
        service, full = read_manifests("full-nodes.yaml", reserve(stack))
        cluster = Cluster(tmp_path_factory.mktemp("k"), stack, service)
        first, second = (Pod(cluster, full, f"full-{n}", HOSTS[n]).start() for n in range(2))
        wait_control(first)
        steps = renew_secrets()
        assert len(steps) == 2
        for secret, command in steps:
            invited = first.run(*command.split())
            assert invited.returncode == 0
            cluster.create_secret(secret, "invitation", invited.stdout)
        control = wait_control(second)
        wait_for(lambda: control.status().peers and control.peers()[0].settled)
        assert first.run("aggregator", "config", "set", "retention.samples", "9d").returncode == 0
        first.stop()

        job = Pod(cluster, *read_manifests("light-sidecar.yaml"), "crawler-x7").start()
        wait_for(lambda: job.run(*job.node["startupProbe"]["exec"]["command"]).returncode == 0)
        job.run(sys.executable, "-c", WORKER, container=job.spec["containers"][0])
        is_socket = ("test", "-S", "/aggregator/run/control.sock")
        wait_for(lambda: job.run(*is_socket).returncode == 0)
        assert job.run(*is_socket, container=job.spec["containers"][0]).returncode == 1
        job.stop()
        assert [row.count for row in control.errors()] == [1]

        first.host = HOSTS[2]  # a new pod has the old volume, and another address
        control = wait_control(first.start())
        (row,) = wait_for(control.errors)
        wait_for(lambda: "host-of-crawler-x7" in first.run("aggregator", "show", row.signature).stdout)
        assert "9d" in first.run("aggregator", "config", "show").stdout
