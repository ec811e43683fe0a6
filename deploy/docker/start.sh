#!/bin/sh
# Starts the container's node. It reads the configuration from the paths of RabbitMQ's image, unless variables name
# other paths. The arguments are options of warren, or another command, such as rabbitmq-server or bash.
set -eu
case "${1:--}" in
  perf | -h | --help | --version) exec warren "$@" ;;
  -*) ;;
  *) exec "$@" ;;
esac
. /usr/lib/warren/environment.sh
folder=/etc/rabbitmq

for file in "$folder/rabbitmq.conf" "$folder/rabbitmq.config"; do
  if [ -z "${RABBITMQ_CONFIG_FILE:-}" ] && [ -f "$file" ]; then export RABBITMQ_CONFIG_FILE="$file"; fi
done
if [ -z "${RABBITMQ_CONFIG_FILES:-}" ] && [ -d "$folder/conf.d" ]; then
  export RABBITMQ_CONFIG_FILES="$folder/conf.d"
fi
if [ -z "${RABBITMQ_ADVANCED_CONFIG_FILE:-}" ] && [ -f "$folder/advanced.config" ]; then
  export RABBITMQ_ADVANCED_CONFIG_FILE="$folder/advanced.config"
fi

# Accepts guest from other hosts only if the data directory $1 was created with that default, so that an upgrade does
# not open an existing broker.
set_guest_default() {
  [ -z "${WARREN_REMOTE_GUEST:-}" ] || return 0
  # Ignore errors here: the node itself reports a directory that is not writable.
  has_data "$1" || { mkdir -p -m 700 "$1" && touch "$1/remote-guest"; } 2>/dev/null || true
  if [ -e "$1/remote-guest" ]; then export WARREN_REMOTE_GUEST=true; else export WARREN_REMOTE_GUEST=false; fi
}

given=
previous=
for word; do
  case $word in
    --ephemeral) exec env WARREN_REMOTE_GUEST="${WARREN_REMOTE_GUEST:-true}" warren "$@" ;;
    --data-dir=*) given=${word#*=} ;;
  esac
  if [ "$previous" = --data-dir ]; then given=$word; fi
  previous=$word
done
set_guest_default "${given:-$data}"
if [ -n "$given" ]; then exec warren "$@"; fi

# Every user can write to a new volume, but not to the subfolders that another user has created in it.
if ! mkdir -p -m 700 $data 2>/dev/null || [ ! -w $data ] || { [ -e $data/lock ] && [ ! -w $data/lock ]; }; then
  repair="mkdir -p $data && chown -R $(id -u):$(id -g) $data"
  if [ $volume != $data ] && [ ! -x $volume ]; then repair="$repair && chmod a+x $volume"; fi
  printf '%s\n' >&2 \
    "warren: user $(id -u) can't write to $data. Mount the volume writable, and run this in a container with --user 0:" \
    "  $repair" \
    "On Kubernetes, set securityContext.fsGroup instead."
  exit 1
fi
if [ $volume = $data ] && is_mounted /var/lib/rabbitmq; then
  echo "warren: the volume at /var/lib/rabbitmq is not used, because $data contains data" >&2
fi
if [ -e $cookie ] && [ -z "${RABBITMQ_ERLANG_COOKIE:-}" ] && [ ! -e $data/.erlang.cookie ]; then
  echo "warren: $cookie is not used: expected a file of user $(id -u) with mode 600" >&2
fi
exec warren --data-dir $data "$@"
