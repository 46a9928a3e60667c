# A worker with a light node beside it: see docs/reference/membership.md#kubernetes. No cluster has run this file.
# It needs Kubernetes 1.29 or later. The same pod works in a Deployment, without `restartPolicy: Never`.
apiVersion: batch/v1
kind: Job
metadata:
  name: crawler
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 45   # for the worker, and then 15 seconds for the node
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        supplementalGroups: [970]         # may use the node's socket
      initContainers:
        - name: error-aggregator
          image: error-aggregator         # build the Dockerfile, and push it to your registry
          restartPolicy: Always           # a sidecar: it starts before the worker, and stops after it
          securityContext:
            runAsUser: 970
            runAsGroup: 970
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          command:
            - sh
            - -ec
            - |
              # A volume belongs to root, but the node must own the folders of its sockets and spool.
              install -d -m 0755 /aggregator/run
              install -d -m 3733 /aggregator/spool
              exec aggregator node
          env:
            - {name: AGGREGATOR_SOCKET, value: /aggregator/run/ingest.sock}
            - {name: AGGREGATOR_SPOOL, value: /aggregator/spool}
            - {name: AGGREGATOR_NODE_DIRECTORY, value: /data/state}
            - {name: CREDENTIALS_DIRECTORY, value: /secrets}
            - name: AGGREGATOR_NODE_NAME  # default: the pod name, which does not say which machine is faulty
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          startupProbe:                   # also passes if no full node answers
            exec:
              command: [test, -S, /aggregator/run/ingest.sock]
            periodSeconds: 1
            failureThreshold: 120
          resources:
            requests: {cpu: 10m, memory: 96Mi}
          volumeMounts:
            - {name: aggregator, mountPath: /aggregator}
            - {name: aggregator-data, mountPath: /data}
            - {name: aggregator-invitation, mountPath: /secrets, readOnly: true}
      containers:
        - name: crawler
          image: crawler:1.4.2
          securityContext:
            runAsUser: 10001
            runAsGroup: 10001
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - {name: AGGREGATOR_SOCKET, value: /aggregator/run/ingest.sock}
            - {name: AGGREGATOR_SPOOL, value: /aggregator/spool}
          volumeMounts:
            - {name: aggregator, mountPath: /aggregator}
      volumes:
        - {name: aggregator, emptyDir: {}}
        - {name: aggregator-data, emptyDir: {}}
        - {name: aggregator-invitation, secret: {secretName: error-aggregator-light}}
