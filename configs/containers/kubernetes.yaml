# A pod that reports errors to the node of its machine: see docs/reference/install.md#containers.
# The Pod Security levels `baseline` and `restricted` forbid hostPath, so its namespace needs this label:
#     kubectl label --overwrite namespace NAME pod-security.kubernetes.io/enforce=privileged
# That lifts the limits for all pods there. light-sidecar.yaml needs neither the label nor a node on the machine.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      securityContext:
        runAsUser: 10001                  # not root, because root can also control the node
        runAsGroup: 10001
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        supplementalGroups: [970]         # the group error-aggregator, with the same number on each machine
      containers:
        - name: shop
          image: shop:1.4.2
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - name: AGGREGATOR_SOCKET
              value: /run/error-aggregator/ingest.sock
            - name: AGGREGATOR_HOST       # default: the pod name
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          volumeMounts:
            - {name: socket, mountPath: /run/error-aggregator, readOnly: true}
            - {name: spool, mountPath: /var/spool/error-aggregator}
      volumes:                            # the pod also starts on a machine without a node
        - {name: socket, hostPath: {path: /run/error-aggregator, type: DirectoryOrCreate}}
        - {name: spool, hostPath: {path: /var/spool/error-aggregator, type: DirectoryOrCreate}}
