# nginx as a reverse proxy for a service, with instances and settings from Consul. See README.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: edge
  namespace: shop
data:
  consul-template.hcl: |
    # By default, consul-template does not log what it renders and exits only on SIGINT.
    log_level   = "info"
    kill_signal = "SIGTERM"

    consul {
      # 0 retries forever. By default, consul-template exits after twelve failed attempts to reach Consul.
      retry {
        attempts    = 0
        max_backoff = "10s"
      }
    }

    # Batch changes within one second into a single reload, and delay a reload by at most 5 s.
    wait {
      min = "1s"
      max = "5s"
    }

    template {
      source      = "/etc/edge/nginx.conf.ctmpl"
      destination = "/run/edge/candidate.conf"
      perms       = "0644"
      command     = ["sh", "/etc/edge/reload.sh"]
    }

  nginx.conf.ctmpl: |
    {{- /* Validate whatever comes from Consul. One value that nginx rejects would block every later change. */ -}}
    {{- $byte := "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])" }}
    {{- $ipv4 := printf `^(%s\.){3}%s$` $byte $byte }}
    {{- $orders := "" }}
    {{- range service "orders" }}
      {{- if and (.Address | regexMatch $ipv4) (ne .Address "0.0.0.0") (ge .Port 1) (le .Port 65535) }}
        {{- $orders = printf "%s\n    server %s:%d max_fails=1 fail_timeout=5s;" $orders .Address .Port }}
      {{- else }}
    # ignored: instance {{ printf "%.80q" .ID }}, which lacks an IPv4 address or a valid port
      {{- end }}
    {{- end }}
    {{- $timeout := keyOrDefault "config/edge/timeout" "30s" | trimSpace }}
    {{- if not ($timeout | regexMatch "^[1-9][0-9]{0,5}(ms|s|m|h)?$") }}
      {{- $timeout = "30s" }}
    # ignored: config/edge/timeout, which is not a duration such as 90s
    {{- end }}
    pid /run/edge/nginx.pid;
    error_log stderr warn;
    worker_processes 2;
    # After a reload, old workers exit when their requests finish, or are terminated after this timeout.
    worker_shutdown_timeout 60s;
    events {}
    http {
      access_log /dev/stdout;
      client_body_temp_path /run/edge/body;
      proxy_temp_path /run/edge/proxy;
      fastcgi_temp_path /run/edge/fastcgi;
      uwsgi_temp_path /run/edge/uwsgi;
      scgi_temp_path /run/edge/scgi;

      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_set_header Host $host;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
      proxy_connect_timeout 2s;
      proxy_read_timeout {{ $timeout }};

      {{- if $orders }}
      # Omitted if there are no instances, because nginx rejects an upstream with no servers.
      upstream orders {
        zone orders 4m;
        {{- $orders }}
        keepalive 16;
      }
      {{- end }}

      server {
        listen 8080;
        location = /health/ready {
          access_log off;
          return 200;
        }
        location / {
          {{- if $orders }}
          proxy_pass http://orders;
          {{- else }}
          add_header Retry-After 5 always;
          return 503;
          {{- end }}
        }
      }
    }

  reload.sh: |
    # Never replace the current configuration with an invalid one, because nginx could not restart with it.
    cd /run/edge || exit
    grep '^# ignored' candidate.conf >&2
    if ! nginx -t -q -e stderr -c "$PWD/candidate.conf"; then
      echo "edge: nginx rejects the rendered configuration, and keeps the previous one" >&2
      exit 0
    fi
    cp candidate.conf next.conf && mv next.conf nginx.conf || exit
    # If nginx is not running yet, it will start with this file.
    [ ! -s nginx.pid ] || kill -HUP "$(cat nginx.pid)" || echo "edge: nginx is not there, and starts with this" >&2
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: edge
  namespace: shop
  labels: { app.kubernetes.io/name: edge }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: edge }
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: edge }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
      # consul-template sends SIGHUP to nginx.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 101
        runAsGroup: 101
        fsGroup: 101
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: program
          image: hashicorp/consul-template:0.41.1
          command: [cp, /bin/consul-template, /run/edge/consul-template]
          resources: &little
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
          securityContext: &narrow
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: run, mountPath: /run/edge }
        # Uses the nginx image, because nginx validates each rendered file. With restartPolicy Always, this container
        # starts before nginx and stops after it (Kubernetes 1.29 and later).
        - name: consul-template
          image: &nginx nginx:1.28.0-alpine
          restartPolicy: Always
          command: [sh, -c]
          # Remove the previous container's candidate to force a render and reload at startup, in case one was missed.
          args: [rm -f /run/edge/candidate.conf; exec /run/edge/consul-template -config=/etc/edge/consul-template.hcl]
          envFrom:
            - configMapRef: { name: edge-consul-access }
          env:
            # The Secret that consul:apps creates for edge.
            - { name: CONSUL_HTTP_TOKEN, valueFrom: { secretKeyRef: { name: edge-consul-token, key: token } } }
          # nginx starts after the first render.
          startupProbe:
            exec: { command: [test, -s, /run/edge/nginx.conf] }
            periodSeconds: 1
            failureThreshold: 120
          resources: *little
          securityContext: *narrow
          volumeMounts: &mounts
            - { name: run, mountPath: /run/edge }
            - { name: config, mountPath: /etc/edge, readOnly: true }
      containers:
        - name: nginx
          image: *nginx
          command: [nginx, -e, stderr, -c, /run/edge/nginx.conf, -g, daemon off;]
          ports:
            - { name: http, containerPort: 8080 }
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 5
          # Give Kubernetes time to stop routing traffic to this pod. nginx then receives the image's stop signal,
          # SIGQUIT, and finishes in-flight requests before it exits.
          lifecycle:
            preStop: { exec: { command: [sleep, "6"] } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext: *narrow
          volumeMounts: *mounts
      volumes:
        - name: run
          emptyDir: {}
        - name: config
          configMap: { name: edge }
---
apiVersion: v1
kind: Service
metadata:
  name: edge
  namespace: shop
spec:
  selector: { app.kubernetes.io/name: edge }
  ports:
    - { name: http, port: 80, targetPort: http }
