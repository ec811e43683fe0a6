# Evicts one pod at a time, because publishes are not confirmed while two of three nodes are down.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
spec:
  maxUnavailable: 1
  # Otherwise, pods that are not ready would block the drain of their machines.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: warren
