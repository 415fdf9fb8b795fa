# Checks that each alert fires only when it should. Run with: promtool test rules monitoring/rules.test.yaml
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  # Server b is a follower. It reports zero for cluster-wide metrics, and the rules must ignore those values.
  - name: no alerts fire for a healthy cluster
    interval: 1m
    input_series:
      - series: 'up{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'up{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'consul_server_isLeader{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_autopilot_failure_tolerance{instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'consul_autopilot_failure_tolerance{instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_autopilot_healthy{instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'consul_autopilot_healthy{instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_mesh_active_root_ca_expiry{instance="a", consul_datacenter="dc1"}'
        values: "300000000x2000"
      - series: 'consul_mesh_active_root_ca_expiry{instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_raft_commitTime{quantile="0.99", instance="a", consul_datacenter="dc1"}'
        values: "8x2000"
      - series: 'consul_raft_commitTime{quantile="0.99", instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_raft_leader_lastContact{quantile="0.9", instance="a", consul_datacenter="dc1"}'
        values: "40x2000"
      - series: 'consul_raft_leader_lastContact{quantile="0.9", instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_agent_tls_cert_expiry{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "31000000-60x2000"
      - series: 'consul_agent_tls_cert_expiry{job="consul-agents", instance="c", consul_datacenter="dc1"}'
        values: "200000x2000"
      - series: 'consul_client_rpc_failed{job="consul-agents", instance="c", consul_datacenter="dc1"}'
        values: "3x2000"
      - series: 'kube_daemonset_status_desired_number_scheduled{namespace="consul", daemonset="consul-agent"}'
        values: "11x2000"
      - series: 'kube_daemonset_status_number_ready{namespace="consul", daemonset="consul-agent"}'
        values: "11x2000"
      - series: 'up{job="consul-snapshots", instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'consul_snapshot_interval_seconds{instance="a", consul_datacenter="dc1"}'
        values: "21600x2000"
      - series: 'consul_snapshot_last_success_timestamp_seconds{instance="a", consul_datacenter="dc1"}'
        values: "0x360 21600x360 43200x360 64800x360 86400x560"
    alert_rule_test:
      - { eval_time: 1500m, alertname: ConsulNoLeader, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulServerDown, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulFailureToleranceZero, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulAutopilotUnhealthy, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulRaftCommitSlow, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulLeaderContactSlow, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulServerCertificateExpiring, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulAgentCAExpiring, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulAgentsMissing, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulAgentCallsFailing, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulAgentCertificateExpiring, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulSnapshotOld, exp_alerts: [] }
      - { eval_time: 1500m, alertname: ConsulSnapshotNever, exp_alerts: [] }

  - name: alerts fire for an unhealthy cluster
    interval: 1m
    input_series:
      - series: 'up{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'up{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x2000"
      - series: 'consul_autopilot_failure_tolerance{instance="a", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_autopilot_healthy{instance="a", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_mesh_active_root_ca_expiry{instance="a", consul_datacenter="dc1"}'
        values: "4320000x2000"
      - series: 'consul_raft_commitTime{quantile="0.99", instance="a", consul_datacenter="dc1"}'
        values: "250x2000"
      - series: 'consul_raft_leader_lastContact{quantile="0.9", instance="a", consul_datacenter="dc1"}'
        values: "400x2000"
      - series: 'consul_agent_tls_cert_expiry{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "864000x2000"
      - series: 'consul_agent_tls_cert_expiry{job="consul-agents", instance="c", consul_datacenter="dc1"}'
        values: "36000x2000"
      - series: 'consul_client_rpc_failed{job="consul-agents", instance="c", consul_datacenter="dc1"}'
        values: "0+30x2000"
      - series: 'kube_daemonset_status_desired_number_scheduled{namespace="consul", daemonset="consul-agent"}'
        values: "11x2000"
      - series: 'kube_daemonset_status_number_ready{namespace="consul", daemonset="consul-agent"}'
        values: "9x2000"
      - series: 'up{job="consul-snapshots", instance="a", consul_datacenter="dc1"}'
        values: "0x2000"
      - series: 'consul_snapshot_interval_seconds{instance="a", consul_datacenter="dc1"}'
        values: "21600x2000"
      - series: 'consul_snapshot_last_success_timestamp_seconds{instance="a", consul_datacenter="dc1"}'
        values: "0x2000"
    alert_rule_test:
      - eval_time: 1600m
        alertname: ConsulServerDown
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: b, job: consul-servers, severity: critical }
            exp_annotations:
              summary: "Consul server b is not responding"
              action: "Run `consul-alicloud status` for the cause, such as a stopped instance or a full disk. Do not restart or change other servers until it is back"
              runbook_url: docs/runbooks/server-down.md
      - eval_time: 1600m
        alertname: ConsulFailureToleranceZero
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: critical }
            exp_annotations:
              summary: "Consul datacenter dc1 will lose quorum if one more server fails"
              action: "Run `consul-alicloud status` to find the server that is missing or not a healthy voter"
              runbook_url: docs/runbooks/server-down.md
      - eval_time: 1600m
        alertname: ConsulAutopilotUnhealthy
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "Autopilot reports an unhealthy server in Consul datacenter dc1"
              action: "Run `consul-alicloud status` to see which server and why. `pulumi up` waits until it is healthy"
              runbook_url: docs/runbooks/server-down.md
      - eval_time: 1600m
        alertname: ConsulRaftCommitSlow
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "Raft commits in Consul datacenter dc1 take 250 ms (p99)"
              action: "Check the servers' data disks (IOPS, performance level) and CPU usage"
              runbook_url: docs/runbooks/slow-raft.md
      - eval_time: 1600m
        alertname: ConsulLeaderContactSlow
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "The leader of Consul datacenter dc1 takes 400 ms to contact its followers (p90)"
              action: "Check the network between the zones and the servers' CPU usage. A leader election is likely if this gets worse"
              runbook_url: docs/runbooks/slow-raft.md
      - eval_time: 1600m
        alertname: ConsulServerCertificateExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "The certificate of Consul server a expires in 10d 0h 0m 0s"
              action: "Run `pulumi up` to renew the certificate and roll it out"
              runbook_url: docs/runbooks/certificate-expired.md
      - eval_time: 1600m
        alertname: ConsulAgentCAExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "The CA that issues agent certificates expires in 50d 0h 0m 0s"
              action: "Rotate the root of Consul's built-in CA, as the runbook describes. `consul-alicloud rotate ca` rotates a different CA"
              runbook_url: docs/runbooks/certificate-expired.md#rotate-the-agents-ca
      - eval_time: 1600m
        alertname: ConsulAgentsMissing
        exp_alerts:
          - exp_labels: { daemonset: consul-agent, namespace: consul, severity: warning }
            exp_annotations:
              summary: "2 nodes have no ready Consul agent: service discovery fails for their pods"
              action: "Check the agent pods with `kubectl -n consul get pods -l app.kubernetes.io/component=agent -o wide`"
              runbook_url: docs/runbooks/agents-missing.md
      - eval_time: 1600m
        alertname: ConsulAgentCallsFailing
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: c, severity: warning }
            exp_annotations:
              summary: "RPCs from Consul agent c to the servers are failing or denied"
              action: "Run `consul-alicloud logs --node c`. Denied requests count too: for `Permission denied` or `ACL not found`, fix that application's token. Otherwise check the security group rules between the node and the servers (ports 8300 and 8301)"
              runbook_url: docs/runbooks/agents-missing.md
      - eval_time: 1600m
        alertname: ConsulAgentCertificateExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: c, severity: warning }
            exp_annotations:
              summary: "The 72-hour certificate of Consul agent c was not renewed and expires in 10h 0m 0s"
              action: "Restart the agent. Agents renew their certificates automatically as long as they can reach the servers"
              runbook_url: docs/runbooks/certificate-expired.md#renew-an-agents-certificate
      - eval_time: 1600m
        alertname: ConsulSnapshotOld
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: critical }
            exp_annotations:
              summary: "The last successful snapshot of Consul datacenter dc1 is 1d 2h 40m 0s old"
              action: "Read the log of the consul-snapshot unit on the leader with `consul-alicloud logs`, or the log of the consul-snapshot CronJob"
              runbook_url: docs/runbooks/snapshots-failing.md
      - eval_time: 1600m
        alertname: ConsulSnapshotNever
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: critical }
            exp_annotations:
              summary: "No snapshot has been recorded for Consul datacenter dc1"
              action: "Read the log of the consul-snapshot unit on the leader with `consul-alicloud logs`, or the log of the consul-snapshot CronJob"
              runbook_url: docs/runbooks/snapshots-failing.md

  - name: ConsulNoLeader fires only if the outage outlasts an election
    interval: 30s
    input_series:
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x4 0x20"
      - series: 'consul_server_isLeader{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0x25"
    alert_rule_test:
      - { eval_time: 2m, alertname: ConsulNoLeader, exp_alerts: [] }
      - { eval_time: 2m30s, alertname: ConsulNoLeader, exp_alerts: [] }
      - eval_time: 5m
        alertname: ConsulNoLeader
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: critical }
            exp_annotations:
              summary: "Consul datacenter dc1 has no leader, or keeps losing it: registrations and writes are failing"
              action: "Run `consul-alicloud status`, and start the stopped servers. If a majority is permanently lost, run `consul-alicloud recover`"
              runbook_url: docs/runbooks/quorum-lost.md

  - name: ConsulServerStuck ignores an idle cluster and a server that is catching up
    interval: 1m
    input_series:
      - series: 'consul_raft_applied_index{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "100x10 110+10x10"
      - series: 'consul_raft_applied_index{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "100x21"
      - series: 'consul_raft_applied_index{job="consul-servers", instance="c", consul_datacenter="dc1"}'
        values: "1+2x21"
      - series: 'consul_raft_applied_index{job="consul-servers", instance="d", consul_datacenter="dc2"}'
        values: "5x21"
    alert_rule_test:
      - { eval_time: 10m, alertname: ConsulServerStuck, exp_alerts: [] }
      - eval_time: 12m
        alertname: ConsulServerStuck
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: b, job: consul-servers, severity: critical }
            exp_annotations:
              summary: "Consul server b has stopped applying the Raft log and serves outdated data"
              action: "The watchdog has not stopped it, so it may be needed for quorum. Check its disk, and its log for errors from Raft"
              runbook_url: docs/runbooks/disk-full.md#repair-a-failed-disk-or-a-stuck-server

  - name: Consul's host metrics warn about a disk that fills steadily, and replace the kubelet's
    interval: 1m
    input_series:
      - series: 'up{job="consul-servers", instance="a"}'
        values: "1x1000"
      - series: 'consul_host_disk_used_percent{job="consul-servers", instance="a", namespace="consul"}'
        values: "100x1000"
      - series: 'consul_host_disk_used_percent{job="consul-servers", instance="a", namespace="consul", path="/consul/data"}'
        values: "60x100 60+0.125x300"
      - series: 'kubelet_volume_stats_available_bytes{namespace="consul", persistentvolumeclaim="data-consul-server-0"}'
        values: "1x1000"
      - series: 'kubelet_volume_stats_capacity_bytes{namespace="consul", persistentvolumeclaim="data-consul-server-0"}'
        values: "100x1000"
    alert_rule_test:
      - { eval_time: 100m, alertname: ConsulServerDiskAlmostFull, exp_alerts: [] }
      - { eval_time: 100m, alertname: ConsulServerDiskFillingUp, exp_alerts: [] }
      - { eval_time: 100m, alertname: ConsulServerDiskUnmonitored, exp_alerts: [] }
      - eval_time: 160m
        alertname: ConsulServerDiskFillingUp
        exp_alerts:
          - exp_labels:
              {
                instance: a,
                job: consul-servers,
                namespace: consul,
                path: /consul/data,
                resource: space,
                severity: warning,
              }
            exp_annotations:
              summary: "The data disk of Consul server a will run out of space within 24 hours at this rate"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md
      - eval_time: 381m
        alertname: ConsulServerDiskAlmostFull
        exp_alerts:
          - exp_labels:
              {
                instance: a,
                job: consul-servers,
                namespace: consul,
                path: /consul/data,
                resource: space,
                severity: critical,
              }
            exp_annotations:
              summary: "The data disk of Consul server a has 5% of its space left"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md

  - name: ConsulServerDiskAlmostFull reads space and inodes from each source, and ignores other disks
    interval: 1m
    input_series:
      - series: 'consul_host_disk_inodes_percent{job="consul-servers", instance="a", path="/opt/consul/data"}'
        values: "98x5"
      - series: 'kubelet_volume_stats_available_bytes{namespace="consul", persistentvolumeclaim="data-consul-server-1"}'
        values: "5x5"
      - series: 'kubelet_volume_stats_capacity_bytes{namespace="consul", persistentvolumeclaim="data-consul-server-1"}'
        values: "100x5"
      - series: 'kubelet_volume_stats_inodes_free{namespace="consul", persistentvolumeclaim="data-consul-server-1"}'
        values: "4x5"
      - series: 'kubelet_volume_stats_inodes{namespace="consul", persistentvolumeclaim="data-consul-server-1"}'
        values: "100x5"
      - series: 'kubelet_volume_stats_available_bytes{namespace="consul", persistentvolumeclaim="orders"}'
        values: "1x5"
      - series: 'kubelet_volume_stats_capacity_bytes{namespace="consul", persistentvolumeclaim="orders"}'
        values: "100x5"
      - series: 'node_filesystem_avail_bytes{instance="b", mountpoint="/opt/consul"}'
        values: "7x5"
      - series: 'node_filesystem_size_bytes{instance="b", mountpoint="/opt/consul"}'
        values: "100x5"
      - series: 'node_filesystem_files_free{instance="b", mountpoint="/opt/consul"}'
        values: "6x5"
      - series: 'node_filesystem_files{instance="b", mountpoint="/opt/consul"}'
        values: "100x5"
      - series: 'node_filesystem_avail_bytes{instance="b", mountpoint="/"}'
        values: "1x5"
      - series: 'node_filesystem_size_bytes{instance="b", mountpoint="/"}'
        values: "100x5"
    alert_rule_test:
      - eval_time: 3m
        alertname: ConsulServerDiskAlmostFull
        exp_alerts:
          - exp_labels:
              { instance: a, job: consul-servers, path: /opt/consul/data, resource: inodes, severity: critical }
            exp_annotations:
              summary: "The data disk of Consul server a has 2% of its inodes left"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md
          - exp_labels:
              { namespace: consul, persistentvolumeclaim: data-consul-server-1, resource: space, severity: critical }
            exp_annotations:
              summary: "The data disk of Consul server data-consul-server-1 has 5% of its space left"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md
          - exp_labels:
              { namespace: consul, persistentvolumeclaim: data-consul-server-1, resource: inodes, severity: critical }
            exp_annotations:
              summary: "The data disk of Consul server data-consul-server-1 has 4% of its inodes left"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md
          - exp_labels: { instance: b, mountpoint: /opt/consul, resource: space, severity: critical }
            exp_annotations:
              summary: "The data disk of Consul server b has 7% of its space left"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md
          - exp_labels: { instance: b, mountpoint: /opt/consul, resource: inodes, severity: critical }
            exp_annotations:
              summary: "The data disk of Consul server b has 6% of its inodes left"
              action: "Free space or expand the disk. A server whose disk is full is stopped"
              runbook_url: docs/runbooks/disk-full.md

  - name: ConsulServerSystemDisk fires for space and inodes, and only for servers
    interval: 1m
    input_series:
      - series: 'node_filesystem_size_bytes{instance="a", mountpoint="/opt/consul"}'
        values: "100x5"
      - series: 'node_filesystem_size_bytes{instance="a", mountpoint="/"}'
        values: "100x5"
      - series: 'node_filesystem_avail_bytes{instance="a", mountpoint="/"}'
        values: "1x5"
      - series: 'node_filesystem_size_bytes{instance="b", mountpoint="/opt/consul"}'
        values: "100x5"
      - series: 'node_filesystem_files{instance="b", mountpoint="/var"}'
        values: "100x5"
      - series: 'node_filesystem_files_free{instance="b", mountpoint="/var"}'
        values: "2x5"
      - series: 'node_filesystem_size_bytes{instance="other", mountpoint="/"}'
        values: "100x5"
      - series: 'node_filesystem_avail_bytes{instance="other", mountpoint="/"}'
        values: "1x5"
    alert_rule_test:
      - eval_time: 30s
        alertname: ConsulServerSystemDisk
        exp_alerts: []
      - eval_time: 3m
        alertname: ConsulServerSystemDisk
        exp_alerts:
          - exp_labels: { instance: a, severity: critical }
            exp_annotations:
              summary: "The system disk of Consul server a has 1% of its space or inodes left"
              action: "Delete files there, before an update or a reboot needs the room"
              runbook_url: docs/runbooks/disk-full.md#free-the-system-disk
          - exp_labels: { instance: b, severity: critical }
            exp_annotations:
              summary: "The system disk of Consul server b has 2% of its space or inodes left"
              action: "Delete files there, before an update or a reboot needs the room"
              runbook_url: docs/runbooks/disk-full.md#free-the-system-disk

  - name: ConsulServerDiskUnmonitored fires if no source reports the disks
    interval: 1m
    input_series:
      - series: 'up{job="consul-servers", instance="a"}'
        values: "1x70"
      - series: 'up{job="consul-servers", instance="b"}'
        values: "1x70"
    alert_rule_test:
      - eval_time: 65m
        alertname: ConsulServerDiskUnmonitored
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "2 Consul servers have no disk metrics, so no alert fires before their disks are full"
              action: "Restart ECS servers that have run since before host metrics were enabled, or scrape another source"
              runbook_url: docs/runbooks/disk-full.md#restore-disk-metrics

  # Consul reports 0 on the dialer of a working peering (docs/contributing/assumptions/consul.md).
  - name: no alert relies on consul_peering_healthy
    interval: 1m
    input_series:
      - series: 'consul_server_isLeader{instance="a", consul_datacenter="dc1"}'
        values: "1x30"
      - series: 'consul_peering_healthy{instance="a", consul_datacenter="dc1", peer_name="dc2", peer_id="id"}'
        values: "0x30"
    alert_rule_test: []
    promql_expr_test:
      - { expr: 'ALERTS{peer_name="dc2"}', eval_time: 30m, exp_samples: [] }

  - name: the cache alerts ignore a short outage and answers from other agents
    interval: 1m
    input_series:
      - series: 'kube_daemonset_status_desired_number_scheduled{daemonset="consul-cache", namespace="consul"}'
        values: "5x40"
      - series: 'kube_daemonset_status_number_ready{daemonset="consul-cache", namespace="consul"}'
        values: "5 3 3 5x10 3x26"
      - series: 'consul_cache_lookups_total{source="stale", instance="a", consul_datacenter="dc1"}'
        values: "0 10 20x11 30+10x26"
      - series: 'consul_cache_lookups_total{source="failed", instance="b", consul_datacenter="dc1"}'
        values: "0 10 20x11 30+10x26"
      - series: 'consul_cache_lookups_total{source="other", instance="c", consul_datacenter="dc1"}'
        values: "0+10x40"
      - series: 'consul_cache_lookups_total{source="overload", instance="d", consul_datacenter="dc1"}'
        values: "0 10 20x11 30+10x26"
    alert_rule_test:
      - { eval_time: 2m, alertname: ConsulCacheMissing, exp_alerts: [] }
      - eval_time: 35m
        alertname: ConsulCacheMissing
        exp_alerts:
          - exp_labels: { daemonset: consul-cache, namespace: consul, severity: warning }
            exp_annotations:
              summary: "2 nodes have no ready Consul cache: their pods cannot reach Consul over HTTP"
              action: "Check the cache pods with `kubectl -n consul get pods -l app.kubernetes.io/component=cache -o wide`"
              runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache
      - { eval_time: 2m, alertname: ConsulCacheServingStale, exp_alerts: [] }
      - eval_time: 35m
        alertname: ConsulCacheServingStale
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "Consul cache a is serving old answers, which may list dead instances"
              action: "Run `consul-alicloud status` to check the servers and that node's agent"
              runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache
      - { eval_time: 2m, alertname: ConsulCacheLacksCpu, exp_alerts: [] }
      - eval_time: 35m
        alertname: ConsulCacheLacksCpu
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: d, severity: warning }
            exp_annotations:
              summary: "Consul cache d lacks CPU, and answers lookups from its store. Heartbeats on its node can expire"
              action: "Raise agents.cache.resources.requests.cpu and agents.resources.requests.cpu"
              runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache
      - { eval_time: 2m, alertname: ConsulCacheLookupsFailing, exp_alerts: [] }
      - eval_time: 35m
        alertname: ConsulCacheLookupsFailing
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: b, severity: warning }
            exp_annotations:
              summary: "Lookups through Consul cache b are failing"
              action: "Run `consul-alicloud status` to check the servers and that node's agent"
              runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache

  # test/system/alert-timelines.test.ts evaluates the rules on the metrics of real servers in the next four cases.
  - name: a leader that accepts no connections is named
    interval: 30s
    input_series:
      - series: 'up{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x10"
      - series: 'up{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "1x10"
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x10"
      - series: 'consul_server_isLeader{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0x10"
      - series: 'consul_rpc_request{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "66 107x9"
      - series: 'consul_rpc_request{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "41+55x10"
    alert_rule_test:
      - { eval_time: 1m, alertname: ConsulWritesFailing, exp_alerts: [] }
      - eval_time: 4m
        alertname: ConsulWritesFailing
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, job: consul-servers, severity: critical }
            exp_annotations:
              summary: "Consul server a is the leader, but receives no requests: writes through the other servers are failing"
              action: "Check that the security group and the firewalls allow ports 8300 and 8301 to it"
              runbook_url: docs/runbooks/quorum-lost.md

  - name: a server that keeps crashing costs quorum, if another one is dead
    interval: 30s
    input_series:
      - series: 'up{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x12"
      - series: 'up{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "1 0 1 1 1 0 1 1 0 1 1 1 0"
      - series: 'up{job="consul-servers", instance="c", consul_datacenter="dc1"}'
        values: "0x12"
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1 0 1 1 1 0 1 1 0 1 1 1 0"
      - series: 'consul_raft_state_candidate{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1 4 5 5 5 8 9 9 12 13 13 13 16"
    alert_rule_test:
      - eval_time: 5m
        alertname: ConsulNoLeader
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: critical }
            exp_annotations:
              summary: "Consul datacenter dc1 has no leader, or keeps losing it: registrations and writes are failing"
              action: "Run `consul-alicloud status`, and start the stopped servers. If a majority is permanently lost, run `consul-alicloud recover`"
              runbook_url: docs/runbooks/quorum-lost.md
      - eval_time: 5m
        alertname: ConsulServerFlapping
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: b, severity: critical }
            exp_annotations:
              summary: "Consul server b keeps stopping or losing contact with the leader"
              action: "Read its log with `consul-alicloud logs`, and check its network. Do not restart or change other servers meanwhile"
              runbook_url: docs/runbooks/server-down.md
      - eval_time: 5m
        alertname: ConsulServerDown
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: c, job: consul-servers, severity: critical }
            exp_annotations:
              summary: "Consul server c is not responding"
              action: "Run `consul-alicloud status` for the cause, such as a stopped instance or a full disk. Do not restart or change other servers until it is back"
              runbook_url: docs/runbooks/server-down.md

  - name: a server that is cut off most of the time is named
    interval: 30s
    input_series:
      - series: 'up{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x10"
      - series: 'up{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "1x10"
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1x10"
      - series: 'consul_raft_state_candidate{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1 1 1 1 2 2 2 2 3 3 3"
      - series: 'consul_raft_state_candidate{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0 1 5 8 10 11 15 19 20 22 25"
    alert_rule_test:
      - eval_time: 4m
        alertname: ConsulServerFlapping
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: b, severity: critical }
            exp_annotations:
              summary: "Consul server b keeps stopping or losing contact with the leader"
              action: "Read its log with `consul-alicloud logs`, and check its network. Do not restart or change other servers meanwhile"
              runbook_url: docs/runbooks/server-down.md
      - { eval_time: 5m, alertname: ConsulNoLeader, exp_alerts: [] }

  - name: a rolling update fires nothing
    interval: 30s
    input_series:
      - series: 'up{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1 1 1 1 0 1x5"
      - series: 'up{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "1 0 1x8"
      - series: 'consul_server_isLeader{job="consul-servers", instance="a", consul_datacenter="dc1"}'
        values: "1 1 1 1 stale 0x5"
      - series: 'consul_server_isLeader{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0 stale 0 0 0 1x5"
      - series: 'consul_raft_state_candidate{job="consul-servers", instance="b", consul_datacenter="dc1"}'
        values: "0 stale 0 0 0 1x5"
    alert_rule_test:
      - { eval_time: 5m, alertname: ConsulNoLeader, exp_alerts: [] }
      - { eval_time: 5m, alertname: ConsulServerFlapping, exp_alerts: [] }

  - name: a stack without a controller fires none of its alerts
    interval: 1m
    input_series:
      - series: 'kube_deployment_status_replicas_available{deployment="other"}'
        values: "0x30"
    alert_rule_test:
      - { eval_time: 30m, alertname: ConsulControllerDown, exp_alerts: [] }
      - { eval_time: 30m, alertname: ConsulControllerDegraded, exp_alerts: [] }
      - { eval_time: 30m, alertname: ConsulControllerWatchFailing, exp_alerts: [] }
      - { eval_time: 30m, alertname: ConsulControllerCallsFailing, exp_alerts: [] }
      - { eval_time: 30m, alertname: ConsulControllerPodsWaiting, exp_alerts: [] }

  - name: the controller has no replica to scrape, and no Deployment
    interval: 1m
    input_series:
      - series: "consul:controller_expected"
        values: "1x30"
      - series: 'up{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "1x4 stale"
    alert_rule_test:
      - { eval_time: 9m, alertname: ConsulControllerDown, exp_alerts: [] }
      - eval_time: 10m
        alertname: ConsulControllerDown
        exp_alerts: &controllerDown
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "The Consul controller is down: new pods with its readiness gate stay unready, and dead instances are served for longer"
              action: "Run `consul-alicloud status` for the cause and its fix"
              runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller
      - { eval_time: 30m, alertname: ConsulControllerDown, exp_alerts: *controllerDown }

  - name: the controller's replicas respond, but none is ready
    interval: 1m
    input_series:
      - series: 'kube_deployment_status_replicas_available{deployment="consul-controller"}'
        values: "0x30"
      - series: 'up{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "1x30"
    alert_rule_test:
      - { eval_time: 5m, alertname: ConsulControllerDown, exp_alerts: *controllerDown }

  - name: no replica of the controller responds, without kube-state-metrics
    interval: 1m
    input_series:
      - series: 'up{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "0x30"
    alert_rule_test:
      - { eval_time: 5m, alertname: ConsulControllerDown, exp_alerts: *controllerDown }

  - name: the controller is ready, but cannot be scraped
    interval: 1m
    input_series:
      - series: "consul:controller_expected"
        values: "1x30"
      - series: 'kube_deployment_status_replicas_available{deployment="consul-controller"}'
        values: "2x30"
      - series: 'up{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "0x30"
    alert_rule_test:
      - { eval_time: 30m, alertname: ConsulControllerDown, exp_alerts: [] }
      - eval_time: 15m
        alertname: ConsulControllerDegraded
        exp_alerts: &controllerDegraded
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Fewer than two replicas of the Consul controller are ready and can be scraped"
              action: "Run `consul-alicloud status`. If it is healthy, check that Prometheus can reach port 8080 of the controller's pods"
              runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller

  - name: the controller loses one replica, and gets it back
    interval: 1m
    input_series:
      - series: "consul:controller_expected"
        values: "1x30"
      - series: 'up{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "1x30"
      - series: 'up{job="consul-controllers", instance="b", consul_datacenter="dc1"}'
        values: "0x19 1x10"
    alert_rule_test:
      - { eval_time: 15m, alertname: ConsulControllerDown, exp_alerts: [] }
      - { eval_time: 14m, alertname: ConsulControllerDegraded, exp_alerts: [] }
      - { eval_time: 15m, alertname: ConsulControllerDegraded, exp_alerts: *controllerDegraded }
      - { eval_time: 20m, alertname: ConsulControllerDegraded, exp_alerts: [] }

  - name: the controller's errors and waiting pods fire only if they last, and count once
    interval: 1m
    input_series:
      - series: 'consul_controller_namespace_errors{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "2x30"
      - series: 'consul_controller_node_errors{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "0x30"
      - series: 'consul_controller_node_errors{job="consul-controllers", instance="b", consul_datacenter="dc1"}'
        values: "3x30"
      - series: 'consul_controller_waiting_pods{job="consul-controllers", instance="a", consul_datacenter="dc1"}'
        values: "4x9 0 4x20"
      - series: 'consul_controller_waiting_pods{job="consul-controllers", instance="b", consul_datacenter="dc1"}'
        values: "4x9 0 4x20"
    alert_rule_test:
      - { eval_time: 4m, alertname: ConsulControllerWatchFailing, exp_alerts: [] }
      - eval_time: 5m
        alertname: ConsulControllerWatchFailing
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "The Consul controller cannot watch the pods of 2 namespaces"
              action: "Run `consul-alicloud status` for the cause and its fix"
              runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller
      - { eval_time: 14m, alertname: ConsulControllerCallsFailing, exp_alerts: [] }
      - eval_time: 15m
        alertname: ConsulControllerCallsFailing
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "Requests from the Consul controller to the agents on 3 nodes are failing"
              action: "Run `consul-alicloud status` for the cause and its fix"
              runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller
      - { eval_time: 25m, alertname: ConsulControllerPodsWaiting, exp_alerts: [] }
      - eval_time: 26m
        alertname: ConsulControllerPodsWaiting
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "4 running pods are waiting for the Consul readiness gate, so a rollout may be stalled"
              action: "Find them with `kubectl get pods -A -o wide`, and read the message of their condition consul-alicloud/registered"
              runbook_url: docs/runbooks/pods-not-ready.md

  # Consul 2 sets the gauge once an hour, and exports it for the six minutes of consul:telemetryRetention. The series
  # without a datacenter is its placeholder. Server b has lost leadership, and the CA of dc2 is rotated in the first hour.
  - name: ConsulAgentCAExpiring outlasts the gaps in its gauge
    interval: 1m
    input_series:
      - series: 'consul_server_isLeader{instance="a", consul_datacenter="dc1"}'
        values: "1x180"
      - series: 'consul_mesh_active_root_ca_expiry{instance="a", consul_datacenter="dc1"}'
        values: "NaN+0x180"
      - series: 'consul_mesh_active_root_ca_expiry{instance="a", consul_datacenter="dc1", datacenter="dc1"}'
        values: "4320000x5 stale _x53 4320000x5 stale _x53 4320000x5 stale"
      - series: 'consul_server_isLeader{instance="b", consul_datacenter="dc1"}'
        values: "0x180"
      - series: 'consul_mesh_active_root_ca_expiry{instance="b", consul_datacenter="dc1", datacenter="dc1"}'
        values: "4320000 stale"
      - series: 'consul_server_isLeader{instance="c", consul_datacenter="dc2"}'
        values: "1x180"
      - series: 'consul_mesh_active_root_ca_expiry{instance="c", consul_datacenter="dc2", datacenter="dc2"}'
        values: "4320000x5 stale _x53 300000000x5 stale"
    alert_rule_test:
      - { eval_time: 59m, alertname: ConsulAgentCAExpiring, exp_alerts: [] }
      - eval_time: 115m
        alertname: ConsulAgentCAExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "The CA that issues agent certificates expires in 50d 0h 0m 0s"
              action: "Rotate the root of Consul's built-in CA, as the runbook describes. `consul-alicloud rotate ca` rotates a different CA"
              runbook_url: docs/runbooks/certificate-expired.md#rotate-the-agents-ca
