"""Pods as the kubelet leaves them.

The reasons and messages follow `pkg/kubelet` in the source of Kubernetes, and these public reports:
kubernetes/kubernetes 105358 and 131530, kubernetes/kops 18040, and operate-first/apps 1352.
"""

STARTED = "2027-01-04T08:00:00Z"
RUNNING = {"running": {"startedAt": STARTED}}
BACKING_OFF = {"waiting": {"reason": "CrashLoopBackOff"}}
PULLING = {"waiting": {"reason": "ImagePullBackOff"}}
UNKNOWN = {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}
DEADLINE = "Pod was active on the node longer than the specified deadline"
LOW_MEMORY = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 81Mi. "
USING = "Container main was using 9402820Ki, request is 7G, has larger consumption of memory. "
OWN_LIMIT = "Pod ephemeral local storage usage exceeds the total limit of containers 1Gi. "
REFUSED = "The node had condition: [MemoryPressure]. "
SHUTDOWN = "Pod was terminated in response to imminent node shutdown."
LIVENESS = "Container main failed liveness probe, will be restarted"

MEMORY = "ran out of memory: Kubernetes killed it"
TIME_LIMIT = "reached its time limit: Kubernetes stopped its pod"
NO_MEMORY = "was evicted: there was too little memory"
NO_DISK = "was evicted: there was too little disk space"


def ended(code, reason, run=1):
    times = {"startedAt": STARTED, "finishedAt": f"2027-01-04T09:00:{run % 60:02}Z"}
    return {
        "terminated": {"exitCode": code, "reason": reason, "containerID": f"containerd://{run}", **times}
    }


def status(state, last=None, restarts=0, **fields):
    container = {
        "name": "main",
        "image": "mill",
        "imageID": "",
        "ready": False,
        "restartCount": restarts,
    }
    container |= {"state": state, "lastState": last or {}}
    return {"phase": "Running", "containerStatuses": [container], **fields}


def failed(state, reason, message, last=None):
    return status(state, last, phase="Failed", reason=reason, message=message)


def disrupted(reason):
    conditions = [{"type": "DisruptionTarget", "status": "True", "reason": reason}]
    return status(ended(137, "Error"), phase="Failed", conditions=conditions)


def stopped_cleanly(message, reason="TerminationByKubelet", is_true="True"):
    condition = {"type": "DisruptionTarget", "status": is_true, "reason": reason, "message": message}
    return status(ended(0, "Completed"), phase="Succeeded", conditions=[condition])


def make_pod(name, service="", **status):
    variables = [
        {"name": "AGGREGATOR_SERVICE", "value": service or name},
        {"name": "RECIPE", "value": "sourdough"},
    ]
    container = {
        "name": "main",
        "image": "mill",
        "env": variables,
        "resources": {"limits": {"memory": "2Gi"}},
    }
    return {
        "metadata": {"name": name},
        "spec": {"nodeName": "gpu-7", "containers": [container]},
        "status": status,
    }


FIRST, SECOND = ended(137, "OOMKilled"), ended(137, "OOMKilled", run=2)
# By service: the statuses of its pod in order, and the kills in them.
STORIES = {
    "memory": ([status(FIRST), status(FIRST, phase="Failed")], [MEMORY]),
    "loop": (
        [
            status(FIRST),
            status(BACKING_OFF, FIRST),
            status(RUNNING, FIRST, 1),
            status(SECOND, FIRST, 1),
            status(BACKING_OFF, SECOND, 1),
        ],
        [MEMORY, MEMORY],
    ),
    "child": ([status(ended(0, "OOMKilled"), phase="Succeeded")], [MEMORY]),
    "deadline": (
        [
            failed(RUNNING, "DeadlineExceeded", DEADLINE),
            failed(ended(143, "Error"), "DeadlineExceeded", DEADLINE),
        ],
        [TIME_LIMIT],
    ),
    "pressure": ([failed(ended(137, "Error"), "Evicted", LOW_MEMORY + USING)], [NO_MEMORY]),
    "forgotten": ([failed(UNKNOWN, "Evicted", LOW_MEMORY, last=UNKNOWN)], [NO_MEMORY]),
    "disk": (
        [
            {
                "phase": "Failed",
                "reason": "Evicted",
                "message": "The node was low on resource: ephemeral-storage. ",
            }
        ],
        [NO_DISK],
    ),
    "volume": (
        [failed(UNKNOWN, "Evicted", 'Usage of EmptyDir volume "memory" exceeds the limit "1Gi". ')],
        [NO_DISK],
    ),
    "quota": (
        [failed(UNKNOWN, "Evicted", OWN_LIMIT)],
        [NO_DISK],
    ),
    "clean": ([stopped_cleanly(LOW_MEMORY)], [NO_MEMORY]),
    "spared": ([stopped_cleanly(LOW_MEMORY, is_true="False")], []),
    "clean-shutdown": ([stopped_cleanly(SHUTDOWN)], []),
    "clean-drain": ([stopped_cleanly("Eviction API: evicting", "EvictionByEvictionAPI")], []),
    "clean-preemption": (
        [stopped_cleanly("Pod was preempted by Kubelet to accommodate a critical pod.")],
        [],
    ),
    "punctual": (
        [status(ended(0, "Completed"), phase="Succeeded", reason="DeadlineExceeded", message=DEADLINE)],
        [],
    ),
    "crash": ([status(ended(1, "Error")), status(BACKING_OFF, ended(1, "Error"))], []),
    "stopped": ([status(ended(143, "OOMKilled"))], []),
    "drained": ([disrupted("EvictionByEvictionAPI")], []),
    "preempted": ([disrupted("PreemptionByScheduler")], []),
    "shutdown": (
        [failed(ended(137, "Error"), "Terminated", SHUTDOWN)],
        [],
    ),
    "rebooted": ([status(RUNNING, ended(255, "Unknown"), 1)], []),
    "processes": ([failed(ended(137, "Error"), "Evicted", "The node was low on resource: pids. ")], []),
    "rejected": (
        [
            {
                "phase": "Failed",
                "reason": "Evicted",
                "message": "Pod was rejected: The node had condition: [MemoryPressure]. ",
            }
        ],
        [],
    ),
    "imageless": (
        [failed(PULLING, "DeadlineExceeded", DEADLINE), failed(UNKNOWN, "DeadlineExceeded", DEADLINE)],
        [],
    ),
    "pulling": ([failed(UNKNOWN, "Evicted", LOW_MEMORY)], []),
}
