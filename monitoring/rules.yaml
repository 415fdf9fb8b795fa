# Alerts as Prometheus rules. The rules expect the jobs consul-servers, consul-agents and consul-snapshots. The monitors
# of this program have these names; docs/monitoring.md has the jobs for a Prometheus without its operator.
groups:
  - name: consul-servers
    rules:
      - alert: ConsulNoLeader
        expr: sum by (consul_datacenter) (consul_server_isLeader{job="consul-servers"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Consul {{ $labels.consul_datacenter }} has no leader: nothing can be registered or written"
          action: Bring servers back until a majority runs; with a majority gone for good, see docs/restore.md

      - alert: ConsulServerDown
        expr: up{job="consul-servers"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consul server {{ $labels.instance }} does not answer"
          action: Start the machine, or look at `journalctl -u consul` there; do not touch the other servers before

      - alert: ConsulFailureToleranceZero
        expr: (consul_autopilot_failure_tolerance == 0) and on (instance) (consul_server_isLeader == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consul {{ $labels.consul_datacenter }} cannot lose one more server"
          action: "`consul operator autopilot state` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`) says which one is missing or not a healthy voter"

      - alert: ConsulAutopilotUnhealthy
        expr: (consul_autopilot_healthy == 0) and on (instance) (consul_server_isLeader == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A server of Consul {{ $labels.consul_datacenter }} is not healthy"
          action: "`consul operator autopilot state` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`) says which one and why; `pulumi up` waits until it is"

      - alert: ConsulRaftCommitSlow
        expr: max by (consul_datacenter) (consul_raft_commitTime{quantile="0.99"} and on (instance) consul_server_isLeader == 1) > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Writes of Consul {{ $labels.consul_datacenter }} take {{ $value | printf "%.0f" }} ms to commit (p99)'
          action: Look at the data disks (IOPS, performance level) and the CPU of the servers

      - alert: ConsulLeaderContactSlow
        expr: max by (consul_datacenter) (consul_raft_leader_lastContact{quantile="0.9"}) > 200
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of Consul {{ $labels.consul_datacenter }} reaches its followers only every {{ $value | printf "%.0f" }} ms'
          action: Look at the network between the zones and the CPU of the servers; elections are close

      - alert: ConsulServerCertificateExpiring
        expr: min by (consul_datacenter, instance) (consul_agent_tls_cert_expiry{job="consul-servers"}) < 30 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of Consul server {{ $labels.instance }} has {{ $value | humanizeDuration }} left"
          action: Run `pulumi up`, which renews and rolls it

      - alert: ConsulAgentCAExpiring
        expr: (consul_mesh_active_root_ca_expiry < 60 * 86400) and on (instance) (consul_server_isLeader == 1)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The CA from which agents get their certificates has {{ $value | humanizeDuration }} left"
          action: "Rotate it: `consul connect ca set-config` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`), as in Consul's documentation of its built-in CA"

  - name: consul-agents
    rules:
      - alert: ConsulAgentsMissing
        expr: kube_daemonset_status_desired_number_scheduled{daemonset="consul-agent"} - kube_daemonset_status_number_ready{daemonset="consul-agent"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have no ready Consul agent: their pods find no service"
          action: "`kubectl -n {{ $labels.namespace }} get pods -l app.kubernetes.io/component=agent -o wide`"

      - alert: ConsulAgentCallsFailing
        expr: sum by (consul_datacenter, instance) (rate(consul_client_rpc_failed{job="consul-agents"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.instance }} cannot reach the servers"
          action: Look at its log, and at the security group between this node and the servers (8300, 8301)

      - alert: ConsulAgentCertificateExpiring
        expr: min by (consul_datacenter, instance) (consul_agent_tls_cert_expiry{job="consul-agents"}) < 12 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of agent {{ $labels.instance }} has {{ $value | humanizeDuration }} left of 72 h and was not renewed"
          action: Agents renew by themselves while they reach the servers; restart this one

  - name: consul-snapshots
    rules:
      - alert: ConsulSnapshotOld
        expr: >-
          time() - max by (consul_datacenter) (consul_snapshot_last_success_timestamp_seconds)
          > 2.5 * max by (consul_datacenter) (consul_snapshot_interval_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The last good snapshot of Consul {{ $labels.consul_datacenter }} is {{ $value | humanizeDuration }} old"
          action: "`journalctl -u consul-snapshot` on the servers, or the log of the CronJob consul-snapshot"

      - alert: ConsulSnapshotNever
        expr: max by (consul_datacenter) (up{job="consul-snapshots"}) == 0
        for: 25h
        labels: { severity: critical }
        annotations:
          summary: "Nobody knows of a snapshot of Consul {{ $labels.consul_datacenter }}"
          action: "`journalctl -u consul-snapshot` on the servers, or the log of the CronJob consul-snapshot"
