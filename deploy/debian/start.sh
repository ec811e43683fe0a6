#!/bin/sh
# Starts the node of this machine, for the systemd unit and rabbitmq-server. Arguments are those of warren.
set -eu
. /usr/lib/warren/environment.sh
read_defaults '[A-Za-z_][A-Za-z0-9_]*'

# Run as the user warren. Files that root creates in the data directory would prevent the service from starting.
if [ "$(id -u)" = 0 ]; then exec setpriv --reuid warren --regid warren --init-groups "$0" "$@"; fi
umask 027
export WARREN_JOIN_PORT="${WARREN_JOIN_PORT-25672}"

# Later files override earlier ones.
files=
if [ -d "$rabbitmq" ]; then
  [ -x "$rabbitmq" ] || echo "warren: $rabbitmq is ignored, because the user $(id -un) can't read it" >&2
  main=rabbitmq.conf
  [ -e "$rabbitmq/$main" ] || main=rabbitmq.config
  for name in $main conf.d advanced.config; do
    if [ -r "$rabbitmq/$name" ]; then
      files=$files$rabbitmq/$name:
    elif [ -e "$rabbitmq/$name" ]; then
      echo "warren: $rabbitmq/$name is ignored, because the user $(id -un) can't read it" >&2
    fi
  done
fi
export RABBITMQ_CONFIG_FILES="$files/etc/warren/warren.conf:${RABBITMQ_CONFIG_FILES:-/etc/warren/conf.d}"
. /usr/lib/warren/allocator.sh
exec /usr/bin/warren --data-dir $data "$@"
