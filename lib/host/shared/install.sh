#!/bin/sh
# install.sh VERSION [MIRROR [SHA256]]: installs a Consul version next to the running one. Downloads
# MIRROR/VERSION/consul_VERSION_linux_ARCH.zip and verifies it against SHA256, or else the mirror's SHA256SUMS. Without
# MIRROR, both values come from the file that user data wrote. CONSUL_LIB and CONSUL_BIN are for tests.
set -eu
lib=${CONSUL_LIB:-/usr/local/lib/consul}
# shellcheck disable=SC2046 # The file holds the mirror and, optionally, the checksum.
[ $# -gt 1 ] || set -- "$1" $(cat "$lib/mirror")
version=$1 mirror=${2%/} sha256=${3:-}
versions=$lib/versions
bin=${CONSUL_BIN:-/usr/local/bin/consul}
target=$versions/$version/consul

fail() {
  echo "consul-install: $*" >&2
  exit 1
}

has_version() { case $("$1" version 2>/dev/null | head -n 1) in "Consul v$version") ;; *) return 1 ;; esac }

# install_binary FILE: atomically installs the file as the requested version.
install_binary() {
  mkdir -p "$versions/$version"
  chmod 0755 "$versions" "$versions/$version"
  install -m 0755 "$1" "$target.new"
  sync "$target.new"
  mv -f "$target.new" "$target"
}

# The symlink is for operators; the unit uses the versioned path. The previous version is kept, because it may still be
# running.
link_and_exit() {
  previous=$(readlink "$bin" 2>/dev/null) || previous=
  if [ "$previous" != "$target" ]; then
    ln -sfn "$target" "$bin.new"
    mv -fT "$bin.new" "$bin"
    for other in "$versions"/*; do
      case $other in "$versions/$version" | "${previous%/consul}") ;; *) rm -rf "$other" ;; esac
    done
  fi
  exit 0
}

if has_version "$target"; then link_and_exit; fi

# The image may already contain this version, for example from HashiCorp's package.
for file in "$bin" /usr/bin/consul; do
  has_version "$file" || continue
  install_binary "$file"
  link_and_exit
done

case $(uname -m) in
  x86_64) arch=amd64 ;;
  aarch64) arch=arm64 ;;
  *) fail "no Consul release for the architecture $(uname -m)" ;;
esac
zip=consul_${version}_linux_${arch}.zip
url=$mirror/$version
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

fetch() {
  curl -fsSL --connect-timeout 10 --max-time 600 --retry 3 --retry-connrefused --retry-delay 2 \
    -o "$tmp/$2" "$1" 2>"$tmp/error" ||
    fail "cannot fetch $1 ($(tr '\n' ' ' <"$tmp/error")): check consul:downloadMirror, and that it is reachable"
}

fetch "$url/$zip" "$zip"
if [ -z "$sha256" ]; then
  fetch "$url/consul_${version}_SHA256SUMS" sums
  sha256=$(awk -v zip="$zip" '$2 == zip { print $1 }' "$tmp/sums")
  [ -n "$sha256" ] || fail "$url/consul_${version}_SHA256SUMS has no entry for $zip"
fi
actual_sha256=$(sha256sum "$tmp/$zip" | cut -d ' ' -f 1)
[ "$actual_sha256" = "$sha256" ] ||
  fail "checksum mismatch for $url/$zip: got $actual_sha256, expected $sha256; not installed"

# Some images lack unzip, but every image with cloud-init has Python.
if command -v unzip >/dev/null; then
  unzip -q -o "$tmp/$zip" consul -d "$tmp"
else
  python=$(command -v python3 || echo /usr/libexec/platform-python)
  "$python" -m zipfile -e "$tmp/$zip" "$tmp"
fi
install_binary "$tmp/consul"
echo "consul-install: Consul $version is installed"
link_and_exit
