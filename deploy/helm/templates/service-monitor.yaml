{{- $name := include "warren.name" . }}
{{- if .Values.serviceMonitor.enabled }}
{{- if not (has "rabbitmq_prometheus" .Values.plugins) }}
{{- fail "serviceMonitor is enabled, expected rabbitmq_prometheus in plugins" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ quote $name }}
  labels: {{- include "warren.labels" (list $ $name .Values.serviceMonitor.labels) | indent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ quote $name }}
  endpoints:
    - port: prometheus
      interval: {{ .Values.serviceMonitor.interval }}
{{- end }}
