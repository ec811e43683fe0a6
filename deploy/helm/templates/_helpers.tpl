{{- define "warren.hasDefinitions" -}}
{{- if or .Values.definitions .Values.policies .Values.definitionsSecret }}true{{ end -}}
{{- end }}
