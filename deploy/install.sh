#!/bin/sh
# Installs this tarball under /usr/local (or $PREFIX), creates the user kv, and installs the systemd unit without
# starting it. It checks the system's libraries first. With --check, it stops after that check.
set -eu
cd "$(dirname "$0")"
prefix=${PREFIX:-/usr/local}
case "$#:${1:-}" in
  0: | 1:--check) ;;
  *) echo "usage: [PREFIX=/usr/local] install.sh [--check]" >&2; exit 2 ;;
esac

if ! libraries=$(ldd bin/kv 2>&1) || echo "$libraries" | grep -q 'not found'; then
  echo "The programs cannot run here:" >&2
  echo "$libraries" | grep 'not ' >&2 || echo "$libraries" >&2
  echo "They need glibc 2.36 or newer (Debian 12, Ubuntu 24.04, RHEL 10); this system has $(ldd --version | head -n 1)." >&2
  exit 1
fi
bin/kvnode --version > /dev/null
echo "this system can run kv version $(bin/kvnode --version)"
if [ "${1:-}" = --check ]; then exit 0; fi

install -d "$prefix/bin" "$prefix/lib/kv" "$prefix/share"
install -m 644 lib/kv/libcrypt.so.1 "$prefix/lib/kv/"
# Replace the executable by renaming, so that running nodes keep using the old file.
install -m 755 bin/kv "$prefix/bin/kv.new"
mv -f "$prefix/bin/kv.new" "$prefix/bin/kv"
for program in kvnode kvctl sstdump walreplay kvbench; do ln -sfn kv "$prefix/bin/$program"; done
cp -r share/doc share/deploy "$prefix/share/"
if [ "$(id -u)" = 0 ]; then
  getent passwd kv > /dev/null || useradd --system --home-dir /var/lib/kv --shell /usr/sbin/nologin kv
  install -d -m 755 /etc/kv
  # systemd would create this at the first start, but a backup may be restored before then.
  [ -e /var/lib/kv ] || install -d -m 700 -o kv -g "$(id -gn kv)" /var/lib/kv
  [ -e /etc/kv/kvnode.yaml ] || install -m 644 share/deploy/systemd/kvnode.yaml /etc/kv/kvnode.yaml
  if [ -d /etc/systemd/system ]; then
    for unit in kvnode.service kvnode@.service; do
      sed "s|/usr/local|$prefix|g" "share/deploy/systemd/$unit" > "/etc/systemd/system/$unit"
    done
    # This fails if systemd is not running, for example during a container build.
    systemctl daemon-reload 2> /dev/null || true
    echo "first install: kvctl host install FOLDER, with a folder from kvctl init; after an upgrade: systemctl restart kvnode"
  fi
fi
echo "installed in $prefix"
