{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: {{ .Release.Name }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ .Release.Name }}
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
              app.kubernetes.io/name: {{ .Release.Name }}
      ports:
        - port: peers
{{- end }}
