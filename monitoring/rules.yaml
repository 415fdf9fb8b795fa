# Prometheus alerting rules. They expect the jobs consul-servers, consul-agents and consul-snapshots, which the stack's
# monitors create. For Prometheus without the Prometheus Operator, see the scrape configs in docs/monitoring.md.
groups:
  - name: consul-servers
    rules:
      - alert: ConsulNoLeader
        expr: sum by (consul_datacenter) (consul_server_isLeader{job="consul-servers"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Consul datacenter {{ $labels.consul_datacenter }} has no leader: registrations and writes are failing"
          action: "Start the stopped servers to regain quorum. If a majority is permanently lost, see docs/restore.md"

      - alert: ConsulServerDown
        expr: up{job="consul-servers"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consul server {{ $labels.instance }} is not responding"
          action: "Start the instance, or check `journalctl -u consul` on it. Do not restart or change other servers until it is back"

      - alert: ConsulFailureToleranceZero
        expr: (consul_autopilot_failure_tolerance == 0) and on (instance) (consul_server_isLeader == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consul datacenter {{ $labels.consul_datacenter }} will lose quorum if one more server fails"
          action: "Run `consul operator autopilot state` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`) to find the server that is missing or not a healthy voter"

      - alert: ConsulAutopilotUnhealthy
        expr: (consul_autopilot_healthy == 0) and on (instance) (consul_server_isLeader == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Autopilot reports an unhealthy server in Consul datacenter {{ $labels.consul_datacenter }}"
          action: "Run `consul operator autopilot state` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`) to see which server and why. `pulumi up` waits until it is healthy"

      - alert: ConsulRaftCommitSlow
        expr: max by (consul_datacenter) (consul_raft_commitTime{quantile="0.99"} and on (instance) consul_server_isLeader == 1) > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Raft commits in Consul datacenter {{ $labels.consul_datacenter }} take {{ $value | printf "%.0f" }} ms (p99)'
          action: "Check the servers' data disks (IOPS, performance level) and CPU usage"

      - alert: ConsulLeaderContactSlow
        expr: max by (consul_datacenter) (consul_raft_leader_lastContact{quantile="0.9"}) > 200
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of Consul datacenter {{ $labels.consul_datacenter }} takes {{ $value | printf "%.0f" }} ms to contact its followers (p90)'
          action: "Check the network between the zones and the servers' CPU usage. A leader election is likely if this gets worse"

      - alert: ConsulServerCertificateExpiring
        expr: min by (consul_datacenter, instance) (consul_agent_tls_cert_expiry{job="consul-servers"}) < 30 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of Consul server {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Run `pulumi up` to renew the certificate and roll it out"

      - alert: ConsulAgentCAExpiring
        expr: (consul_mesh_active_root_ca_expiry < 60 * 86400) and on (instance) (consul_server_isLeader == 1)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The CA that issues agent certificates expires in {{ $value | humanizeDuration }}"
          action: "Rotate the CA with `consul connect ca set-config` on a server (on ECS: as root, after `export CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token`), as described in Consul's documentation for the built-in CA"

  - name: consul-agents
    rules:
      - alert: ConsulAgentsMissing
        expr: kube_daemonset_status_desired_number_scheduled{daemonset="consul-agent"} - kube_daemonset_status_number_ready{daemonset="consul-agent"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have no ready Consul agent: service discovery fails for their pods"
          action: "Check the agent pods with `kubectl -n {{ $labels.namespace }} get pods -l app.kubernetes.io/component=agent -o wide`"

      - alert: ConsulAgentCallsFailing
        expr: sum by (consul_datacenter, instance) (rate(consul_client_rpc_failed{job="consul-agents"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "RPCs from Consul agent {{ $labels.instance }} to the servers are failing"
          action: "Check the agent's logs and the security group rules between its node and the servers (ports 8300 and 8301)"

      - alert: ConsulAgentCertificateExpiring
        expr: min by (consul_datacenter, instance) (consul_agent_tls_cert_expiry{job="consul-agents"}) < 12 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The 72-hour certificate of Consul agent {{ $labels.instance }} was not renewed and expires in {{ $value | humanizeDuration }}"
          action: "Restart the agent. Agents renew their certificates automatically as long as they can reach the servers"

  - name: consul-snapshots
    rules:
      - alert: ConsulSnapshotOld
        expr: >-
          time() - max by (consul_datacenter) (consul_snapshot_last_success_timestamp_seconds)
          > 2.5 * max by (consul_datacenter) (consul_snapshot_interval_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The last successful snapshot of Consul datacenter {{ $labels.consul_datacenter }} is {{ $value | humanizeDuration }} old"
          action: "Check `journalctl -u consul-snapshot` on the servers, or the logs of the consul-snapshot CronJob"

      - alert: ConsulSnapshotNever
        expr: max by (consul_datacenter) (up{job="consul-snapshots"}) == 0
        for: 25h
        labels: { severity: critical }
        annotations:
          summary: "No snapshot has been recorded for Consul datacenter {{ $labels.consul_datacenter }}"
          action: "Check `journalctl -u consul-snapshot` on the servers, or the logs of the consul-snapshot CronJob"
