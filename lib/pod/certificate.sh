# shellcheck shell=sh
# Prints the same as `certificate.sh dates` on an instance. Uses curl, because the Consul image may not have openssl.
curl -skv --max-time 10 -o /dev/null "https://$POD_IP:8501/v1/status/leader" 2>&1 |
  sed -n 's/^\* *start date: /notBefore=/p; s/^\* *expire date: /notAfter=/p'
date +%s
