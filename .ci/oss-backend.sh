# shellcheck shell=sh
# Source this before running Pulumi in a pipeline: . .ci/oss-backend.sh
# Pulumi reaches state in OSS through the S3 API, which takes its credentials from other variables.
case "${PULUMI_BACKEND_URL:-$(cat Pulumi.yaml)}" in
  *s3://*endpoint=*)
    if [ -z "${AWS_ACCESS_KEY_ID:-}" ]; then
      export AWS_ACCESS_KEY_ID="${ALIBABA_CLOUD_ACCESS_KEY_ID:-}"
      export AWS_SECRET_ACCESS_KEY="${ALIBABA_CLOUD_ACCESS_KEY_SECRET:-}"
      export AWS_SESSION_TOKEN="${ALIBABA_CLOUD_SECURITY_TOKEN:-}"
    fi
    ;;
esac
