{{- $name := include "warren.name" . }}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ quote $name }}
  labels: {{- include "warren.labels" (list $ $name dict) | indent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ quote $name }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range include "warren.clientPorts" . | fromYamlArray }}
        - port: {{ .name }}
        {{- end }}
        {{- if (.Values.standby).otherSite }}
        - port: standby
        {{- end }}
    - from:
        - namespaceSelector: {}
      ports:
        - port: prometheus
        - port: prometheus-tls
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ quote $name }}
      ports:
        - port: peers
    {{- if (.Values.backup).enabled }}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ $name }}-backup
      ports:
        - port: {{ if include "warren.hasAdminTls" . }}admin-tls{{ else }}peers{{ end }}
    {{- end }}
    {{- range .Values.networkPolicy.extraIngress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
