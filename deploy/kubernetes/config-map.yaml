# The nodes read it when they start: kubectl rollout restart statefulset/warren
apiVersion: v1
kind: ConfigMap
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
data:
  warren.conf: |
    # Nodes are called rabbit@warren-0.warren-nodes and so on.
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.k8s.service_name = warren-nodes
    # How many nodes found the cluster. It stays as it is when there are more or fewer later.
    cluster_formation.target_cluster_size_hint = 3
  enabled_plugins: |
    [rabbitmq_management,rabbitmq_prometheus].
