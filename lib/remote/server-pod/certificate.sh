# shellcheck shell=sh
# Prints the same as `certificate.sh dates` on an instance. Uses curl, because the Consul image may not have openssl.
connect() { curl -s --noproxy '*' --max-time 10 -o /dev/null "$@" "https://$POD_IP:8501/v1/status/leader" 2>&1; }

connect -kv | sed -n 's/^\* *start date: /notBefore=/p; s/^\* *expire date: /notAfter=/p'
# curl reports the same if only the server's own certificate has expired, which has the same consequences for a pod.
connect -S --cacert /consul/secrets/ca.pem | sed -n 's/.*certificate has expired.*/expiredCa/p'
date +%s
