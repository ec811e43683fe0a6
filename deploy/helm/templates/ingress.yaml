{{- $name := include "warren.name" . }}
{{- $ingress := .Values.ingress | default dict }}
{{- if $ingress.enabled }}
{{- $host := required "ingress is enabled, expected ingress.host" $ingress.host }}
{{- $port := ternary "management" "management-tls" (empty .Values.tls.secretName) }}
{{- if not (and (has "rabbitmq_management" .Values.plugins) (has $port ((.Values.service).ports | default (list $port)))) }}
{{- fail (printf "ingress is enabled, expected rabbitmq_management in plugins and %s in service.ports" $port) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ quote $name }}
  labels: {{- include "warren.labels" (list $ $name dict) | indent 4 }}
  {{- with $ingress.annotations }}
  annotations: {{- include "warren.strings" . | indent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecretName }}
  tls:
    - hosts: [{{ quote $host }}]
      secretName: {{ quote . }}
  {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ quote $name }}
                port:
                  name: {{ $port }}
{{- end }}
