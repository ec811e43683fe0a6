# Nodes read this configuration at startup. To apply a change: kubectl rollout restart statefulset/warren
apiVersion: v1
kind: ConfigMap
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
data:
  # Overrides cluster_formation.k8s.service_name. Kustomize can rename a whole value, but no part of a file.
  service_name: warren-nodes
  warren.conf: |
    # Nodes are called rabbit@warren-0.warren-nodes and so on.
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.k8s.service_name = warren-nodes
    # By default, the entry point of the image accepts guest from other hosts.
    loopback_users.guest = true
    # For HTTP publishing: warren.http_publish.port = 15680
  # For MQTT, add rabbitmq_mqtt and rabbitmq_web_mqtt. For STOMP, add rabbitmq_stomp and rabbitmq_web_stomp.
  # For AMQP 1.0 over WebSocket, add rabbitmq_web_amqp. For SMTP, add rabbitmq_email.
  # For the stream protocol, add rabbitmq_stream. For clients outside Kubernetes, set stream.advertised_host to the
  # name of the load balancer.
  # A plugin in one file can be a further key, NAME.js, with the setting warren.plugins_dir = /etc/warren.
  enabled_plugins: |
    [rabbitmq_management,rabbitmq_prometheus].
