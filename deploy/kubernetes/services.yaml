# For clients: any node that serves. Every queue is reached from each of them.
apiVersion: v1
kind: Service
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
spec:
  selector:
    app.kubernetes.io/name: warren
  ports:
    - name: amqp
      port: 5672
      targetPort: amqp
    - name: amqps
      port: 5671
      targetPort: amqps
    - name: management
      port: 15672
      targetPort: management
    - name: management-tls
      port: 15671
      targetPort: management-tls
---
# For the nodes: a name for each pod (warren-0.warren-nodes), also before it serves, since they need each other for that.
apiVersion: v1
kind: Service
metadata:
  name: warren-nodes
  labels:
    app.kubernetes.io/name: warren
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: warren
  ports:
    - name: peers
      port: 25672
      targetPort: peers
    # Prometheus scrapes each pod separately.
    - name: prometheus
      port: 15692
      targetPort: prometheus
    - name: prometheus-tls
      port: 15691
      targetPort: prometheus-tls
