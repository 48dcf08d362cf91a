# Joins the shards to one night in /data/results. `night` starts it when all of them have ended.
apiVersion: batch/v1
kind: Job
metadata:
  name: breakwater-merge
spec:
  activeDeadlineSeconds: 1800
  backoffLimit: 3
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: { operator: NotIn, values: [130, 137, 143] }
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: breakwater }
      # Makes room, so that the volume does not fill up. Its failure must not cost the night its verdict.
      initContainers:
        - name: prune
          image: "@IMAGE@"
          command:
            - sh
            - -c
            - |
              [ ! -d results ] || breakwater prune results --keep=7
              for round in rounds/????????T??????Z; do
                [ "$round" = rounds/@ROUND@ ] || { chmod -R u+rwX "$round"; rm -rf "$round"; }
              done
              exit 0
          workingDir: /data
          volumeMounts: [{ name: data, mountPath: /data }]
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: { type: RuntimeDefault }
            capabilities: { drop: [ALL] }
      containers:
        - name: merge
          image: "@IMAGE@"
          command: [breakwater, merge, /data/rounds/@ROUND@, --out=/data/results]
          workingDir: /data
          volumeMounts: [{ name: data, mountPath: /data }]
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            # The owner of the shards' files.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: { type: RuntimeDefault }
            capabilities: { drop: [ALL] }
