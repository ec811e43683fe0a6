{{- $name := include "warren.name" . }}
{{- if (.Values.standby).otherSite }}
{{- $service := .Values.standby.service | default dict }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-standby
  labels: {{- include "warren.labels" (list $ (print $name "-standby") dict) | indent 4 }}
  {{- with $service.annotations }}
  annotations: {{- include "warren.strings" . | indent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "LoadBalancer" }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    app.kubernetes.io/name: {{ quote $name }}
  ports:
    - name: standby
      port: 25680
      targetPort: standby
      appProtocol: tcp
{{- end }}
