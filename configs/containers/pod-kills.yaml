# Reports the kills of the pods and Jobs in one namespace: see docs/reference/kubernetes.md. No kubelet has run this file.
# docs/reference/membership.md#kubernetes creates the secret.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: error-aggregator-pod-kills
---
apiVersion: v1
kind: ConfigMap                           # The reader records here which kills it has reported.
metadata:
  name: error-aggregator-pod-kills
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: error-aggregator-pod-kills
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, watch]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [error-aggregator-pod-kills], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: error-aggregator-pod-kills
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: error-aggregator-pod-kills}
subjects:
  - {kind: ServiceAccount, name: error-aggregator-pod-kills}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: error-aggregator-pod-kills
spec:
  replicas: 1
  strategy: {type: Recreate}              # Two readers would report each kill twice.
  selector:
    matchLabels: {app: error-aggregator-pod-kills}
  template:
    metadata:
      labels: {app: error-aggregator-pod-kills}
    spec:
      serviceAccountName: error-aggregator-pod-kills
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: follow
          image: error-aggregator         # docs/reference/install.md builds this image.
          command: [aggregator, exec, --service, pod-kills, --, aggregator, follow, --pods]
          securityContext:
            runAsUser: 970
            runAsGroup: 970
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 192Mi}
          env:
            - name: AGGREGATOR_INVITATION
              valueFrom: {secretKeyRef: {name: error-aggregator-light, key: invitation}}
            - name: AGGREGATOR_NODE_NAME  # The default is the pod's name, which changes with each new pod.
              value: pod-kills
            - name: XDG_STATE_HOME
              value: /state
          volumeMounts:
            - {name: state, mountPath: /state}
      volumes:
        - {name: state, emptyDir: {}}
