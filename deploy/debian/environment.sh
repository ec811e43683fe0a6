# Finds the files of this machine's node, for start-warren and warrenctl. Sets `data` to the data directory, and
# `rabbitmq` to the folder with RabbitMQ's configuration, or to nothing if that is not used.
data=/var/lib/warren

# Exports the variables of the service whose names match $1, unless they are set. The file is not a shell script.
read_defaults() {
  [ -r /etc/default/warren ] || return 0
  while IFS='=' read -r name value; do
    case $value in \"*\" | \'*\') value=${value#?} && value=${value%?} ;; esac
    if [ -n "$name" ] && ! printenv "$name" >/dev/null; then export "$name=$value"; fi
  done <<END
$(grep -E "^($1)=" /etc/default/warren | tac)
END
}
read_defaults 'WARREN_RABBITMQ_DIR|RABBITMQ_ENABLED_PLUGINS_FILE|RABBITMQ_PLUGINS_DIR|RABBITMQ_CONF_ENV_FILE'

# Ignore the files of an installed RabbitMQ, because they contain the ports and the cluster of that broker.
if [ -e /usr/sbin/rabbitmq-server ]; then rabbitmq=; else rabbitmq=/etc/rabbitmq; fi
rabbitmq=${WARREN_RABBITMQ_DIR-$rabbitmq}

plugins=/etc/warren/enabled_plugins
if [ -n "$rabbitmq" ]; then
  if [ ! -e $plugins ] && [ -e "$rabbitmq/enabled_plugins" ]; then plugins=$rabbitmq/enabled_plugins; fi
  export RABBITMQ_CONF_ENV_FILE="${RABBITMQ_CONF_ENV_FILE:-$rabbitmq/rabbitmq-env.conf}"
fi
export RABBITMQ_ENABLED_PLUGINS_FILE="${RABBITMQ_ENABLED_PLUGINS_FILE:-$plugins}"
