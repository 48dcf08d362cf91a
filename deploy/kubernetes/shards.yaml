# One shard in each pod. `night` replaces @IMAGE@, @SHARDS@ and @ROUND@; see docs/reference/nightly.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: breakwater-shards
spec:
  completionMode: Indexed
  completions: @SHARDS@
  parallelism: @SHARDS@
  # Must be longer than the budget, the time for explaining findings, and the waits for machines.
  activeDeadlineSeconds: 21600
  backoffLimitPerIndex: 5
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget }]
      # Only a shard that was stopped or killed is continued. A second try must not turn a verdict green.
      - action: FailIndex
        onExitCodes: { operator: NotIn, values: [130, 137, 143] }
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: breakwater }
      containers:
        - name: harness
          image: "@IMAGE@"
          # Kubernetes counts from 0.
          command:
            - sh
            - -c
            - exec breakwater "$@" --shard "$(( JOB_COMPLETION_INDEX + 1 ))/@SHARDS@"
            - shard
          args:
            - hunt
            - --adapter=/system/adapter.toml
            - --world=sealed
            - --budget=1h
            - --from-latest
            - --earlier=/data/results
            - --out=/data/rounds/@ROUND@
          env:
            # Runs record it, and `replay` repeats them in this image.
            - { name: BREAKWATER_HARNESS_IMAGE, value: "@IMAGE@" }
          workingDir: /data
          volumeMounts: [{ name: data, mountPath: /data }]
          resources:
            requests: { cpu: "2", memory: 2Gi }
            # The harness makes one run on each core that its limit allows.
            limits: { cpu: "2", memory: 4Gi }
          securityContext:
            runAsUser: 0
            # The default profiles forbid personality(2) and mount(2).
            seccompProfile: { type: Unconfined }
            appArmorProfile: { type: Unconfined }
            capabilities:
              drop: [ALL]
              # The first three make a sealed world. SETFCAP lets root enter the images of nodes.
              # Real runs also need NET_ADMIN, and their disk faults need `privileged: true`.
              add: [SYS_ADMIN, SYS_CHROOT, DAC_OVERRIDE, SETFCAP]
