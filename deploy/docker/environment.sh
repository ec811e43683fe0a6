# Finds the files of the container's node, for start-warren and warrenctl. The configuration is at the paths of RabbitMQ's
# image, unless variables name other paths. Sets `data` to the data directory.
folder=/etc/rabbitmq
export RABBITMQ_CONF_ENV_FILE="${RABBITMQ_CONF_ENV_FILE:-$folder/rabbitmq-env.conf}"
for file in "$folder/rabbitmq.conf" "$folder/rabbitmq.config"; do
  if [ -z "${RABBITMQ_CONFIG_FILE:-}" ] && [ -f "$file" ]; then export RABBITMQ_CONFIG_FILE="$file"; fi
done
if [ -z "${RABBITMQ_CONFIG_FILES:-}" ] && [ -d "$folder/conf.d" ]; then
  export RABBITMQ_CONFIG_FILES="$folder/conf.d"
fi
if [ -z "${RABBITMQ_ADVANCED_CONFIG_FILE:-}" ] && [ -f "$folder/advanced.config" ]; then
  export RABBITMQ_ADVANCED_CONFIG_FILE="$folder/advanced.config"
fi

# Prints the data directory for these arguments of warren. node/host/image-volumes.ts has the rules. Modules that
# NODE_OPTIONS loads could add to the output.
choose_data() { NODE_OPTIONS= node /usr/lib/warren/dist/lib/image-data-dir.js "$@"; }

# start-warren writes its choice to this file, because warrenctl does not know the arguments of the node.
last_choice=/var/lib/warren/.data-dir

# Prints the data directory for warrenctl. Only the last resort starts Node.js, which would slow down every probe.
find_data() {
  for place in /var/lib/warren /var/lib/rabbitmq/warren /var/lib/rabbitmq/mnesia/warren; do
    if [ -e $place/admin-node.json ]; then echo $place && return; fi
  done
  if [ -r $last_choice ] && read -r place <$last_choice && [ -d "$place" ]; then
    printf '%s\n' "$place"
  else
    choose_data 2>/dev/null || true
  fi
}

if [ "${opens_data:-}" = true ]; then data=$(choose_data "$@"); else data=$(find_data); fi

# Compose files often mount the cookie where RabbitMQ expects it.
cookie=/var/lib/rabbitmq/.erlang.cookie
# Only in the default places does the node's own cookie take precedence.
case $data in /var/lib/rabbitmq/warren | /var/lib/rabbitmq/mnesia/warren) own=$data ;; *) own=/var/lib/warren ;; esac
if [ -z "${RABBITMQ_ERLANG_COOKIE:-}" ] && [ ! -e $own/.erlang.cookie ] && [ -f $cookie ] && [ -r $cookie ]; then
  case $(stat -L -c %a $cookie) in *00) export RABBITMQ_ERLANG_COOKIE="$(cat $cookie)" ;; esac
fi
