#!/bin/sh
# Starts the container's node. The arguments are options of warren, or another command, such as rabbitmq-server or bash.
set -eu
case "${1:--}" in
  perf | -h | --help | --version) exec warren "$@" ;;
  -*) ;;
  *) exec "$@" ;;
esac

# RabbitMQ's image logs to standard output.
if [ "${RABBITMQ_LOGS:-}" != -stderr ]; then export WARREN_LOG_STDIO="${WARREN_LOG_STDIO:-stdout}"; fi

opens_data=true
for word; do
  if [ "$word" = --ephemeral ]; then opens_data=false; fi
done
. /usr/lib/warren/environment.sh
. /usr/lib/warren/allocator.sh
$opens_data || exec env WARREN_REMOTE_GUEST="${WARREN_REMOTE_GUEST:-true}" warren "$@"

quoted() { case $1 in *[!A-Za-z0-9/@._-]*) printf '"%s"' "$1" ;; *) printf %s "$1" ;; esac }

# Every user can write to a new volume, but not to the subfolders that another user has created in it.
if ! mkdir -p -m 700 "$data" 2>/dev/null || [ ! -w "$data" ] || { [ -e "$data/lock" ] && [ ! -w "$data/lock" ]; }; then
  repair="mkdir -p $(quoted "$data") && chown -R $(id -u):$(id -g) $(quoted "$data")"
  parent=$(dirname "$data")
  until [ -x "$parent" ]; do
    repair="$repair && chmod a+x $(quoted "$parent")"
    parent=$(dirname "$parent")
  done
  printf '%s\n' >&2 \
    "warren: user $(id -u) can't write to $data. Mount the volume writable, and run this in a container with --user 0:" \
    "  $repair" \
    "On Kubernetes, set securityContext.fsGroup instead."
  exit 1
fi

# Accept guest from other hosts only if the data directory was created with that default, so that an upgrade does not
# open an existing broker.
if [ -z "${WARREN_REMOTE_GUEST:-}" ]; then
  [ -e "$data/lock" ] || [ -e "$data/raft" ] || [ -e "$data/messages" ] || touch "$data/remote-guest" 2>/dev/null || true
  if [ -e "$data/remote-guest" ]; then export WARREN_REMOTE_GUEST=true; else export WARREN_REMOTE_GUEST=false; fi
fi

if [ -e $cookie ] && [ -z "${RABBITMQ_ERLANG_COOKIE:-}" ] && [ ! -e "$data/.erlang.cookie" ]; then
  echo "warren: $cookie is not used: expected a file of user $(id -u) with mode 600" >&2
fi
# The folder may be read-only.
{ rm -f $last_choice && printf '%s\n' "$data" >$last_choice; } 2>/dev/null || true
exec warren --data-dir "$data" "$@"
