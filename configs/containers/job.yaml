# A worker that brings its own node: see docs/reference/private-nodes.md. No cluster has run this file.
# docs/reference/membership.md#kubernetes creates the secret.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 45   # The node needs up to 15 seconds after the worker has stopped.
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: train
          image: train:1.4.2              # docs/guide/fleet.md installs `exec` in your image.
          command: [aggregator, exec, --, python, train.py]
          securityContext:
            runAsUser: 10001
            runAsGroup: 10001
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - name: AGGREGATOR_SERVICE    # pod-kills.yaml reports the kills of this pod under the same service.
              value: train
            - name: AGGREGATOR_INVITATION
              value: /etc/error-aggregator-light/invitation
            - name: AGGREGATOR_NODE_NAME  # The default is the pod's name, which does not identify a faulty machine.
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          volumeMounts:
            - {name: invitation, mountPath: /etc/error-aggregator-light, readOnly: true}
      volumes:
        - name: invitation                # Without the secret, the worker runs, and `exec` warns in its log.
          secret: {secretName: error-aggregator-light, optional: true}
