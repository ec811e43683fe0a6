# A node of Warren. Built from the repository:
#
#   docker build -t warren -f deploy/docker/Dockerfile .
#
# Only the volume with the data must be writable: the root file system
# may be read-only. Environment and configuration files are those of RabbitMQ's
# image. See docs/operating/deployment.md.
ARG NODE_IMAGE=node:26-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci
COPY . .
RUN node deploy/tooling/build.mjs
RUN node deploy/tooling/install.mjs --root /installed --for docker
RUN for tool in bin/rabbitmq*; do ln -s ../lib/warren/$tool /installed/usr/bin/; done

FROM ${NODE_IMAGE}
# The memory allocator of the node, and Python for rabbitmqadmin.
RUN apt-get update && apt-get install -y --no-install-recommends libjemalloc2 python3 && rm -rf /var/lib/apt/lists/*
COPY --from=build /installed/usr /usr
# Derived images call the entry point by the name that it has in RabbitMQ's image. The base image has a file of that name.
RUN ln -sf /usr/bin/start-warren /usr/local/bin/docker-entrypoint.sh
# A second name of user 1000, for `--user rabbitmq` and `COPY --chown=rabbitmq:rabbitmq`.
RUN groupadd -o -g 1000 rabbitmq && useradd -o -u 1000 -g rabbitmq -M -d /var/lib/rabbitmq rabbitmq
# A new volume gets the owner and the mode of the folder at which it is mounted. This mode lets any `--user` start a
# node, which keeps its messages, users and cookie private.
RUN install -d -o 1000 -g 1000 -m 1777 /var/lib/warren /var/lib/rabbitmq /var/lib/rabbitmq/mnesia /var/log/rabbitmq
# Writable, for `RUN rabbitmq-plugins enable --offline ...` in derived images.
RUN install -d -o 1000 -g 1000 /etc/rabbitmq /etc/rabbitmq/conf.d
ENV RABBITMQ_ENABLED_PLUGINS_FILE=/etc/rabbitmq/enabled_plugins
# Lets other nodes join this one with join_cluster.
ENV WARREN_JOIN_PORT=25672
# The ports of a container are reachable only from its network, unless they are published.
ENV WARREN_REMOTE_METRICS=true
# A number, because Kubernetes checks that the user is not root.
USER 1000:1000
VOLUME /var/lib/warren
WORKDIR /var/lib/warren
# Each without and with TLS: AMQP, MQTT and STOMP over TCP and over WebSocket, streams, HTTP publishing,
# HTTP API and metrics. The last two ports are for SMTP and for other nodes.
EXPOSE 5672 5671 15678 15677 1883 8883 15675 15676 61613 61614 15674 15673 5552 5551 15680 15681 15672 15671 15692 15691 2525 25672
STOPSIGNAL SIGTERM
ENTRYPOINT ["start-warren"]
