# promtool test rules monitoring/rules.test.yaml: each rule fires when it should, and stays silent otherwise.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  # Server b does not lead: its values for the whole cluster are zeros that mean nothing and must not count.
  - name: a healthy cluster is silent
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

  - name: everything is wrong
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
              summary: "Consul server b does not answer"
              action: "Start the machine, or look at `journalctl -u consul` there; do not touch the other servers before"
      - eval_time: 1600m
        alertname: ConsulFailureToleranceZero
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: critical }
            exp_annotations:
              summary: "Consul dc1 cannot lose one more server"
              action: "`consul operator autopilot state` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`) says which one is missing or not a healthy voter"
      - eval_time: 1600m
        alertname: ConsulAutopilotUnhealthy
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "A server of Consul dc1 is not healthy"
              action: "`consul operator autopilot state` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`) says which one and why; `pulumi up` waits until it is"
      - eval_time: 1600m
        alertname: ConsulRaftCommitSlow
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "Writes of Consul dc1 take 250 ms to commit (p99)"
              action: "Look at the data disks (IOPS, performance level) and the CPU of the servers"
      - eval_time: 1600m
        alertname: ConsulLeaderContactSlow
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: warning }
            exp_annotations:
              summary: "The leader of Consul dc1 reaches its followers only every 400 ms"
              action: "Look at the network between the zones and the CPU of the servers; elections are close"
      - eval_time: 1600m
        alertname: ConsulServerCertificateExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "The certificate of Consul server a has 10d 0h 0m 0s left"
              action: "Run `pulumi up`, which renews and rolls it"
      - eval_time: 1600m
        alertname: ConsulAgentCAExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: a, severity: warning }
            exp_annotations:
              summary: "The CA from which agents get their certificates has 50d 0h 0m 0s left"
              action: "Rotate it: `consul connect ca set-config` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`), as in Consul's documentation of its built-in CA"
      - eval_time: 1600m
        alertname: ConsulAgentsMissing
        exp_alerts:
          - exp_labels: { daemonset: consul-agent, namespace: consul, severity: warning }
            exp_annotations:
              summary: "2 nodes have no ready Consul agent: their pods find no service"
              action: "`kubectl -n consul get pods -l app.kubernetes.io/component=agent -o wide`"
      - eval_time: 1600m
        alertname: ConsulAgentCallsFailing
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: c, severity: warning }
            exp_annotations:
              summary: "Agent c cannot reach the servers"
              action: "Look at its log, and at the security group between this node and the servers (8300, 8301)"
      - eval_time: 1600m
        alertname: ConsulAgentCertificateExpiring
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, instance: c, severity: warning }
            exp_annotations:
              summary: "The certificate of agent c has 10h 0m 0s left of 72 h and was not renewed"
              action: "Agents renew by themselves while they reach the servers; restart this one"
      - eval_time: 1600m
        alertname: ConsulSnapshotOld
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: critical }
            exp_annotations:
              summary: "The last good snapshot of Consul dc1 is 1d 2h 40m 0s old"
              action: "`journalctl -u consul-snapshot` on the servers, or the log of the CronJob consul-snapshot"
      - eval_time: 1600m
        alertname: ConsulSnapshotNever
        exp_alerts:
          - exp_labels: { consul_datacenter: dc1, severity: critical }
            exp_annotations:
              summary: "Nobody knows of a snapshot of Consul dc1"
              action: "`journalctl -u consul-snapshot` on the servers, or the log of the CronJob consul-snapshot"

  - name: no leader, for longer than an election takes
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
              summary: "Consul dc1 has no leader: nothing can be registered or written"
              action: "Bring servers back until a majority runs; with a majority gone for good, see docs/restore.md"
