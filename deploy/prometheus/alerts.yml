# Alerts for the store. Each cluster is a job whose name begins with "breakwater".
groups:
  - name: breakwater
    rules:
      - alert: BreakwaterNoLeader
        # A replica in state 3 leads.
        expr: max by (job, group) (raft_state) < 3
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} has no leader"
          description: "Its keys cannot be written. Check that a majority of its voters runs, and that they reach each other."

      - alert: BreakwaterNodeDown
        expr: up{job=~"breakwater.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Exit code 74 means that its storage failed."

      - alert: BreakwaterRepair
        expr: breakwater_repair == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} repairs its replica of group {{ $labels.group }}"
          description: "The group has one copy less. Keep its other nodes running, and check this node's disk."

      - alert: BreakwaterWritesRefused
        expr: breakwater_writes_refused == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node }} has reached the limit {{ $labels.limit }}"
          description: "Its groups refuse writes that add data. Delete keys, enlarge the disk, or raise the quota."

      - alert: BreakwaterDiskLow
        expr: (breakwater_disk_free_bytes - breakwater_disk_reserve_bytes) / (breakwater_disk_size_bytes > 0) < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of node {{ $labels.node }} is filling up"
          description: "Writes are refused when the free space is down to the reserve."

      - alert: BreakwaterQuotaNear
        expr: breakwater_state_bytes / (breakwater_quota_bytes > 0) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} uses {{ $value | humanizePercentage }} of its quota"
          description: "Writes are refused when the quota is reached."
