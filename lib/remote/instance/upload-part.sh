# shellcheck shell=sh disable=SC2153 # user-data-upload.ts sets UPLOAD, PART and TEXT.
# The start of upload.sh and apply.sh. Sets `upload` to the directory of the upload, and stores a part in it.
upload=/run/consul-upload.$UPLOAD
mkdir -p "$upload"
printf %s "$TEXT" >"$upload/part-$PART"
