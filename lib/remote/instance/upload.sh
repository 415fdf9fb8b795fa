# shellcheck shell=sh disable=SC2154 # upload-part.sh sets `upload`.
# Stores TEXT as part number PART of the encrypted user data that is being uploaded under the ID UPLOAD
# (user-data-upload.ts). Prints the public key of this upload. Its private key never leaves /run.
# @include remote/instance/upload-part.sh
find /run -maxdepth 1 -name 'consul-upload.*' -mmin +60 -exec rm -rf {} + 2>/dev/null || :

[ -s "$upload/key" ] || openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$upload/key"
openssl pkey -in "$upload/key" -pubout
