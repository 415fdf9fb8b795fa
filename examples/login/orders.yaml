# An application that logs in to get its token: a plain Deployment with no consul:apps entry. See README.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: orders
  namespace: shop
# Only the login container gets a token for this service account.
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  namespace: shop
  labels: { app.kubernetes.io/name: orders }
spec:
  replicas: 3
  selector:
    matchLabels: { app.kubernetes.io/name: orders }
  template:
    metadata:
      labels: { app.kubernetes.io/name: orders }
    spec:
      serviceAccountName: orders
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Needs consul:agents.controller. Without it, a pod with the gate is never ready.
      readinessGates:
        - conditionType: consul-alicloud/registered
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 100
        runAsGroup: 1000
        # This group owns the token file, so the application can run as a different user.
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        # With restartPolicy Always, this container starts before the application and stops after it (Kubernetes 1.29
        # and later), so the token is still valid while the application deregisters. A preStop hook would run too early,
        # concurrently with the application's hook.
        - name: consul-login
          image: hashicorp/consul:2.1.1
          restartPolicy: Always
          command: [/bin/sh, -c]
          args:
            - |
              token=/run/consul/token
              trap 'consul logout -token-file=$token; exit' TERM
              # A restarted container reuses the existing token.
              until [ -s $token ]; do
                consul login -method="$CONSUL_LOGIN_METHOD" -bearer-token-file=/run/identity/token \
                  -token-sink-file=$token.new -meta=pod="$POD_NAME" && chmod 0640 $token.new && mv $token.new $token
                [ -s $token ] || sleep 2
              done
              while :; do sleep 3600 & wait $!; done
          envFrom:
            - configMapRef: { name: consul-access }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: CONSUL_LOGIN_METHOD
              valueFrom: { configMapKeyRef: { name: consul-login, key: method } }
          # The application starts once the token exists.
          startupProbe:
            exec: { command: [test, -s, /run/consul/token] }
            periodSeconds: 1
            failureThreshold: 120
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: token, mountPath: /run/consul }
            - { name: identity, mountPath: /run/identity, readOnly: true }
      containers:
        # Replace with your own image. This one registers itself, sends heartbeats and deregisters when it is stopped.
        - name: orders
          image: hashicorp/consul:2.1.1
          command: [/bin/sh, -c]
          args:
            - |
              id=orders-$POD_NAME
              put() {
                printf 'header = "X-Consul-Token: %s"\n' "$(cat "$CONSUL_HTTP_TOKEN_FILE")" |
                  curl -K - -fsS --max-time 10 -X PUT ${2:+--data "$2"} "$CONSUL_HTTP_ADDR/v1/agent/$1"
              }
              service='{"Name": "orders", "ID": "'$id'", "Address": "'$POD_IP'", "Port": 8080,
                "Check": {"TTL": "30s", "DeregisterCriticalServiceAfter": "10m"}}'
              stop() {
                # The agent may be restarting.
                for _ in 1 2 3 4 5 6 7 8 9 10; do put "service/deregister/$id" && break; sleep 1; done
                exit 0
              }
              trap stop TERM
              # A heartbeat fails before the service is registered and after the agent has lost its data. A server may
              # not recognize a new token during its first second.
              while :; do
                if ! put "check/pass/service:$id" 2>/dev/null; then
                  put service/register "$service" && echo "registered $id" ||
                    echo "failed to register $id. If access was denied, allow the service orders in consul:logins" >&2
                fi
                sleep 3 & wait $!
              done
          envFrom:
            - configMapRef: { name: consul-access }
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # The official Consul clients read the token from this file.
            - name: CONSUL_HTTP_TOKEN_FILE
              value: /run/consul/token
          lifecycle:
            preStop:
              sleep: { seconds: 10 }
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: token, mountPath: /run/consul, readOnly: true }
      volumes:
        - name: token
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        # The service account token presented to Consul. It is valid for ten minutes, and the kubelet renews it.
        - name: identity
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 600 }
