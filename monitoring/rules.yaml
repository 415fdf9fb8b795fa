# Prometheus alerting rules. They expect the jobs consul-servers, consul-agents and consul-snapshots, which the stack's
# monitors create. For Prometheus without the Prometheus Operator, see the scrape configs in docs/operations/monitoring.md.
# Each runbook_url is a path in this repository. With consul:monitoring.manualUrl, the stack installs links instead.
groups:
  - name: consul-servers
    rules:
      - alert: ConsulNoLeader
        expr: >-
          sum by (consul_datacenter) (consul_server_isLeader{job="consul-servers"}) == 0
          or sum_over_time((sum by (consul_datacenter) (consul_server_isLeader{job="consul-servers"}) == bool 0)[10m:30s]) >= 3
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Consul datacenter {{ $labels.consul_datacenter }} has no leader, or keeps losing it: registrations and writes are failing"
          action: "Run `consul-alicloud status`, and start the stopped servers. If a majority is permanently lost, run `consul-alicloud recover`"
          runbook_url: docs/runbooks/quorum-lost.md

      # Such a leader still replicates, and reports all servers as healthy. Normally they query it every two seconds.
      - alert: ConsulWritesFailing
        expr: >-
          consul_server_isLeader{job="consul-servers"} == 1
          and on (consul_datacenter, instance) rate(consul_rpc_request{job="consul-servers"}[2m]) == 0
          and on (consul_datacenter) count by (consul_datacenter) (up{job="consul-servers"} == 1) > 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Consul server {{ $labels.instance }} is the leader, but receives no requests: writes through the other servers are failing"
          action: "Check that the security group and the firewalls allow ports 8300 and 8301 to it"
          runbook_url: docs/runbooks/quorum-lost.md

      - alert: ConsulServerDown
        expr: up{job="consul-servers"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consul server {{ $labels.instance }} is not responding"
          action: "Run `consul-alicloud status` for the cause, such as a stopped instance or a full disk. Do not restart or change other servers until it is back"
          runbook_url: docs/runbooks/server-down.md

      # A rolling update stops a server once. One that campaigns although there is a leader has lost contact with it.
      - alert: ConsulServerFlapping
        expr: >-
          max by (consul_datacenter, instance) (
            resets(up{job="consul-servers"}[10m]) >= 3
            or sum_over_time((
              idelta(consul_raft_state_candidate{job="consul-servers"}[3m]) > bool 0
              and on (consul_datacenter) consul_server_isLeader{job="consul-servers"} == 1
            )[10m:30s]) >= 6
          )
        labels: { severity: critical }
        annotations:
          summary: "Consul server {{ $labels.instance }} keeps stopping or losing contact with the leader"
          action: "Read its log with `consul-alicloud logs`, and check its network. Do not restart or change other servers meanwhile"
          runbook_url: docs/runbooks/server-down.md

      - alert: ConsulFailureToleranceZero
        expr: (consul_autopilot_failure_tolerance == 0) and on (instance) (consul_server_isLeader == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consul datacenter {{ $labels.consul_datacenter }} will lose quorum if one more server fails"
          action: "Run `consul-alicloud status` to find the server that is missing or not a healthy voter"
          runbook_url: docs/runbooks/server-down.md

      - alert: ConsulAutopilotUnhealthy
        expr: (consul_autopilot_healthy == 0) and on (instance) (consul_server_isLeader == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Autopilot reports an unhealthy server in Consul datacenter {{ $labels.consul_datacenter }}"
          action: "Run `consul-alicloud status` to see which server and why. `pulumi up` waits until it is healthy"
          runbook_url: docs/runbooks/server-down.md

      - alert: ConsulServerStuck
        expr: >-
          changes(consul_raft_applied_index{job="consul-servers"}[2m]) == 0
          and consul_raft_applied_index < on (consul_datacenter) group_left max by (consul_datacenter) (consul_raft_applied_index)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Consul server {{ $labels.instance }} has stopped applying the Raft log and serves outdated data"
          action: "The watchdog has not stopped it, so it may be needed for quorum. Check its disk, and its log for errors from Raft"
          runbook_url: docs/runbooks/disk-full.md#repair-a-failed-disk-or-a-stuck-server

      - alert: ConsulRaftCommitSlow
        expr: max by (consul_datacenter) (consul_raft_commitTime{quantile="0.99"} and on (instance) consul_server_isLeader == 1) > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Raft commits in Consul datacenter {{ $labels.consul_datacenter }} take {{ $value | printf "%.0f" }} ms (p99)'
          action: "Check the servers' data disks (IOPS, performance level) and CPU usage"
          runbook_url: docs/runbooks/slow-raft.md

      - alert: ConsulLeaderContactSlow
        expr: max by (consul_datacenter) (consul_raft_leader_lastContact{quantile="0.9"}) > 200
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The leader of Consul datacenter {{ $labels.consul_datacenter }} takes {{ $value | printf "%.0f" }} ms to contact its followers (p90)'
          action: "Check the network between the zones and the servers' CPU usage. A leader election is likely if this gets worse"
          runbook_url: docs/runbooks/slow-raft.md

      - alert: ConsulServerCertificateExpiring
        expr: min by (consul_datacenter, instance) (consul_agent_tls_cert_expiry{job="consul-servers"}) < 30 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of Consul server {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Run `pulumi up` to renew the certificate and roll it out"
          runbook_url: docs/runbooks/certificate-expired.md

      # Consul 2 exports this gauge for only a few minutes of each hour.
      - alert: ConsulAgentCAExpiring
        expr: (last_over_time(consul_mesh_active_root_ca_expiry[2h]) < 60 * 86400) and on (instance) (consul_server_isLeader == 1)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The CA that issues agent certificates expires in {{ $value | humanizeDuration }}"
          action: "Rotate the root of Consul's built-in CA, as the runbook describes. `consul-alicloud rotate ca` rotates a different CA"
          runbook_url: docs/runbooks/certificate-expired.md#rotate-the-agents-ca

  # Consul 1.15.3 and later report their data disk. For older versions, the kubelet reports the volumes of pods, and
  # node_exporter the disks of instances, if you scrape them. Consul also exports placeholders that have no path.
  - name: consul-disks
    rules:
      - record: consul:data_disk_free:ratio
        labels: { resource: space }
        expr: |-
          (1 - consul_host_disk_used_percent{job="consul-servers", path!=""} / 100)
          or (
            kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"data-consul-server-[0-9]+|consul-server-data"}
            / kubelet_volume_stats_capacity_bytes
            unless on (namespace) consul_host_disk_used_percent{job="consul-servers", path!=""}
          )
          or node_filesystem_avail_bytes{mountpoint="/opt/consul"} / node_filesystem_size_bytes

      - record: consul:data_disk_free:ratio
        labels: { resource: inodes }
        expr: |-
          (1 - consul_host_disk_inodes_percent{job="consul-servers", path!=""} / 100)
          or (
            kubelet_volume_stats_inodes_free{persistentvolumeclaim=~"data-consul-server-[0-9]+|consul-server-data"}
            / kubelet_volume_stats_inodes
            unless on (namespace) consul_host_disk_inodes_percent{job="consul-servers", path!=""}
          )
          or node_filesystem_files_free{mountpoint="/opt/consul"} / node_filesystem_files

      - alert: ConsulServerDiskAlmostFull
        expr: consul:data_disk_free:ratio < 0.1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The data disk of Consul server {{ or $labels.persistentvolumeclaim $labels.instance }} has {{ $value | humanizePercentage }} of its {{ $labels.resource }} left"
          action: "Free space or expand the disk. A server whose disk is full is stopped"
          runbook_url: docs/runbooks/disk-full.md

      - alert: ConsulServerDiskFillingUp
        expr: consul:data_disk_free:ratio < 0.5 and predict_linear(consul:data_disk_free:ratio[1h], 24 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The data disk of Consul server {{ or $labels.persistentvolumeclaim $labels.instance }} will run out of {{ $labels.resource }} within 24 hours at this rate"
          action: "Free space or expand the disk. A server whose disk is full is stopped"
          runbook_url: docs/runbooks/disk-full.md

      # Only node_exporter reports a system disk. The data disk's mount point tells a server from other hosts.
      - alert: ConsulServerSystemDisk
        expr: |-
          min by (instance) (
            node_filesystem_avail_bytes{mountpoint=~"/|/var|/var/(lib|log|tmp)"} / node_filesystem_size_bytes < 0.1
            or node_filesystem_files_free{mountpoint=~"/|/var|/var/(lib|log|tmp)"} / node_filesystem_files < 0.1
          )
          and on (instance) node_filesystem_size_bytes{mountpoint="/opt/consul"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The system disk of Consul server {{ $labels.instance }} has {{ $value | humanizePercentage }} of its space or inodes left"
          action: "Delete files there, before an update or a reboot needs the room"
          runbook_url: docs/runbooks/disk-full.md#free-the-system-disk

      - alert: ConsulServerDiskUnmonitored
        expr: count(up{job="consul-servers"} == 1) - (count(consul:data_disk_free:ratio{resource="space"}) or vector(0)) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} Consul servers have no disk metrics, so no alert fires before their disks are full"
          action: "Restart ECS servers that have run since before host metrics were enabled, or scrape another source"
          runbook_url: docs/runbooks/disk-full.md#restore-disk-metrics

  - name: consul-agents
    rules:
      - alert: ConsulAgentsMissing
        expr: kube_daemonset_status_desired_number_scheduled{daemonset="consul-agent"} - kube_daemonset_status_number_ready{daemonset="consul-agent"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have no ready Consul agent: service discovery fails for their pods"
          action: "Check the agent pods with `kubectl -n {{ $labels.namespace }} get pods -l app.kubernetes.io/component=agent -o wide`"
          runbook_url: docs/runbooks/agents-missing.md

      - alert: ConsulAgentCallsFailing
        expr: sum by (consul_datacenter, instance) (rate(consul_client_rpc_failed{job="consul-agents"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "RPCs from Consul agent {{ $labels.instance }} to the servers are failing or denied"
          action: "Run `consul-alicloud logs --node {{ $labels.instance }}`. Denied requests count too: for `Permission denied` or `ACL not found`, fix that application's token. Otherwise check the security group rules between the node and the servers (ports 8300 and 8301)"
          runbook_url: docs/runbooks/agents-missing.md

      - alert: ConsulAgentCertificateExpiring
        expr: min by (consul_datacenter, instance) (consul_agent_tls_cert_expiry{job="consul-agents"}) < 12 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The 72-hour certificate of Consul agent {{ $labels.instance }} was not renewed and expires in {{ $value | humanizeDuration }}"
          action: "Restart the agent. Agents renew their certificates automatically as long as they can reach the servers"
          runbook_url: docs/runbooks/certificate-expired.md#renew-an-agents-certificate

  # Installed only if consul:agents.cache is enabled. During its update, two pods are scraped at the same address.
  - name: consul-cache
    rules:
      - alert: ConsulCacheMissing
        expr: kube_daemonset_status_desired_number_scheduled{daemonset="consul-cache"} - kube_daemonset_status_number_ready{daemonset="consul-cache"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes have no ready Consul cache: their pods cannot reach Consul over HTTP"
          action: "Check the cache pods with `kubectl -n {{ $labels.namespace }} get pods -l app.kubernetes.io/component=cache -o wide`"
          runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache

      - alert: ConsulCacheServingStale
        expr: max by (consul_datacenter, instance) (rate(consul_cache_lookups_total{source="stale"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Consul cache {{ $labels.instance }} is serving old answers, which may list dead instances"
          action: "Run `consul-alicloud status` to check the servers and that node's agent"
          runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache

      - alert: ConsulCacheLacksCpu
        expr: max by (consul_datacenter, instance) (rate(consul_cache_lookups_total{source="overload"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Consul cache {{ $labels.instance }} lacks CPU, and answers lookups from its store. Heartbeats on its node can expire"
          action: "Raise agents.cache.resources.requests.cpu and agents.resources.requests.cpu"
          runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache

      - alert: ConsulCacheLookupsFailing
        expr: max by (consul_datacenter, instance) (rate(consul_cache_lookups_total{source="failed"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Lookups through Consul cache {{ $labels.instance }} are failing"
          action: "Run `consul-alicloud status` to check the servers and that node's agent"
          runbook_url: docs/runbooks/agents-missing.md#repair-the-node-local-cache

  # Installed only if the stack has a controller. A stack that scrapes it also records consul:controller_expected, so that
  # an outage is noticed without kube-state-metrics, and after the Deployment has been deleted.
  - name: consul-controller
    rules:
      - alert: ConsulControllerDown
        expr: >-
          count(
            kube_deployment_status_replicas_available{deployment="consul-controller"} == 0
            or (consul:controller_expected or up{job="consul-controllers"})
            unless on () (up{job="consul-controllers"} == 1 or kube_deployment_status_replicas_available{deployment="consul-controller"} > 0)
          )
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The Consul controller is down: new pods with its readiness gate stay unready, and dead instances are served for longer"
          action: "Run `consul-alicloud status` for the cause and its fix"
          runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller

      - alert: ConsulControllerDegraded
        expr: min(kube_deployment_status_replicas_available{deployment="consul-controller"} or sum(up{job="consul-controllers"})) < 2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Fewer than two replicas of the Consul controller are ready and can be scraped"
          action: "Run `consul-alicloud status`. If it is healthy, check that Prometheus can reach port 8080 of the controller's pods"
          runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller

      - alert: ConsulControllerWatchFailing
        expr: max by (consul_datacenter) (consul_controller_namespace_errors) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The Consul controller cannot watch the pods of {{ $value }} namespaces"
          action: "Run `consul-alicloud status` for the cause and its fix"
          runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller

      - alert: ConsulControllerCallsFailing
        expr: max by (consul_datacenter) (consul_controller_node_errors) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Requests from the Consul controller to the agents on {{ $value }} nodes are failing"
          action: "Run `consul-alicloud status` for the cause and its fix"
          runbook_url: docs/runbooks/pods-not-ready.md#repair-the-controller

      # It does not tell pods apart, so it also fires if a long rollout always has one waiting.
      - alert: ConsulControllerPodsWaiting
        expr: max by (consul_datacenter) (consul_controller_waiting_pods) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} running pods are waiting for the Consul readiness gate, so a rollout may be stalled"
          action: "Find them with `kubectl get pods -A -o wide`, and read the message of their condition consul-alicloud/registered"
          runbook_url: docs/runbooks/pods-not-ready.md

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
          action: "Read the log of the consul-snapshot unit on the leader with `consul-alicloud logs`, or the log of the consul-snapshot CronJob"
          runbook_url: docs/runbooks/snapshots-failing.md

      - alert: ConsulSnapshotNever
        expr: max by (consul_datacenter) (up{job="consul-snapshots"}) == 0
        for: 25h
        labels: { severity: critical }
        annotations:
          summary: "No snapshot has been recorded for Consul datacenter {{ $labels.consul_datacenter }}"
          action: "Read the log of the consul-snapshot unit on the leader with `consul-alicloud logs`, or the log of the consul-snapshot CronJob"
          runbook_url: docs/runbooks/snapshots-failing.md
