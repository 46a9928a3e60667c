# Three full nodes under one DNS name: see docs/reference/membership.md#kubernetes. No cluster has run this file.
apiVersion: v1
kind: Service
metadata:
  name: error-aggregator
spec:
  clusterIP: None                         # the name stands for the addresses of all pods
  publishNotReadyAddresses: true
  selector: {app: error-aggregator}
  ports:
    - {name: fleet, port: 4718}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: error-aggregator
spec:
  serviceName: error-aggregator
  replicas: 3
  podManagementPolicy: Parallel           # a pod without its disk needs the others to join again
  selector:
    matchLabels: {app: error-aggregator}
  template:
    metadata:
      labels: {app: error-aggregator}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsUser: 970
        runAsGroup: 970
        fsGroup: 970
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: error-aggregator}
      containers:
        - name: node
          image: error-aggregator         # build the Dockerfile, and push it to your registry
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          command:
            - sh
            - -ec
            - |
              trap exit TERM
              mkdir -p /data/state /data/error-aggregator
              touch /data/error-aggregator/config.toml
              # fsGroup opens all files to the group at each mount, and the node refuses such keys.
              chmod -R go= /data/state /data/error-aggregator
              # The first pod founds the fleet, unless an invitation, even an empty one, shows that there is one.
              until [ -e /data/state/fleet.json ] || [ -e /secrets/invitation ]; do
                case "$POD" in
                  *-0) aggregator init --name kubernetes ;;
                  *) echo "waiting for the secret error-aggregator-full"; sleep 2 ;;
                esac
              done
              if [ -e /secrets/invitation ]; then
                export AGGREGATOR_NETWORK_SEEDS=/dns/error-aggregator/tcp/4718
              fi
              exec aggregator node
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: AGGREGATOR_NODE_DIRECTORY, value: /data/state}
            - {name: XDG_CONFIG_HOME, value: /data}             # so the settings outlive the pod
            - {name: CREDENTIALS_DIRECTORY, value: /secrets}    # `invitation` and `github-token`
          ports:
            - {name: fleet, containerPort: 4718}
          readinessProbe:                 # a node listens once it is in a fleet
            tcpSocket: {port: fleet}
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /secrets, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: error-aggregator-full, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
