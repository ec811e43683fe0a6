{{- /* Refuses values that would stall a rollout. This file creates no resource. */}}
{{- range $key := list "podLabels" "commonLabels" }}
{{- if hasKey (get $.Values $key | default dict) "app.kubernetes.io/name" }}
{{- fail (print $key " has app.kubernetes.io/name, which the selectors use: expected other labels") }}
{{- end }}
{{- end }}
{{- $clusterTls := .Values.clusterTls | default dict }}
{{- if and .Release.IsUpgrade (not (and $clusterTls.secretName $clusterTls.allowPlain)) }}
{{- $name := include "warren.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if gt (int (dig "status" "replicas" 0 $set)) 1 }}
{{- $pod := toJson $set.spec.template }}
{{- $hadTls := contains "--set=cluster.tls.certfile" $pod }}
{{- if and (ne $hadTls (not (empty $clusterTls.secretName))) (not (contains "--set=cluster.tls.allow_plain" $pod)) }}
{{- fail "pods with and without clusterTls cannot connect: upgrade with clusterTls.secretName and clusterTls.allowPlain=true first" }}
{{- end }}
{{- end }}
{{- end }}
