# Finds the files of the container's node, for start-warren and warrenctl. Sets `data` to the data directory, and
# `volume` to the folder in which that is mounted.

is_mounted() { cut -d ' ' -f 5 /proc/self/mountinfo | grep -qxF "$1"; }

# Succeeds if the folder $1 contains the data of a node. A node creates `lock` before its other files and keeps it in a
# reset, but a restored backup may lack it. If the folder belongs to another user, only its link count shows that it has
# subfolders.
has_data() {
  [ -e "$1/lock" ] || [ -e "$1/raft" ] || [ -e "$1/messages" ] ||
    { [ -d "$1" ] && [ ! -x "$1" ] && [ "$(stat -c %h "$1")" -gt 2 ]; }
}

volume=/var/lib/warren
data=$volume
for place in /var/lib/rabbitmq /var/lib/rabbitmq/mnesia; do
  if is_mounted $place && ! has_data $data; then
    volume=$place
    data=$place/warren
  fi
done

# Compose files often mount the cookie where RabbitMQ expects it. A cookie in the data directory takes precedence.
cookie=/var/lib/rabbitmq/.erlang.cookie
if [ -z "${RABBITMQ_ERLANG_COOKIE:-}" ] && [ ! -e $data/.erlang.cookie ] && [ -f $cookie ] && [ -r $cookie ]; then
  case $(stat -L -c %a $cookie) in *00) export RABBITMQ_ERLANG_COOKIE="$(cat $cookie)" ;; esac
fi

export RABBITMQ_CONF_ENV_FILE="${RABBITMQ_CONF_ENV_FILE:-/etc/rabbitmq/rabbitmq-env.conf}"
