# The ports of the client protocols and the HTTP API are open to all. The metrics need no login, so only pods can reach them.
# The port between nodes is for Warren's pods only: anybody who reaches it and knows the cookie can become a member.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: warren
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: amqp
        - port: amqps
        - port: mqtt
        - port: mqtts
        - port: web-mqtt
        - port: web-mqtt-tls
        - port: stomp
        - port: stomps
        - port: web-stomp
        - port: web-stomp-tls
        - port: stream
        - port: streams
        - port: web-amqp
        - port: web-amqp-tls
        - port: smtp
        - port: http-publish
        - port: https-publish
        - port: management
        - port: management-tls
    - from:
        - namespaceSelector: {}
      ports:
        - port: prometheus
        - port: prometheus-tls
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: warren
      ports:
        - port: peers
