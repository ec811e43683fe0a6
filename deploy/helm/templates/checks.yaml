{{- /* Refuses values that would stall a rollout. This file creates no resource. */}}
{{- $name := include "warren.name" . }}
{{- /* Each pod has a label with this name, a hyphen and a hash of 10 characters. A label has at most 63. */}}
{{- if gt (len $name) 52 }}
{{- fail (printf "the name %s has %d characters, expected at most 52: set a shorter fullnameOverride" $name (len $name)) }}
{{- end }}
{{- range $key := list "podLabels" "commonLabels" }}
{{- if hasKey (get $.Values $key | default dict) "app.kubernetes.io/name" }}
{{- fail (print $key " has app.kubernetes.io/name, which the selectors use: expected other labels") }}
{{- end }}
{{- end }}
{{- $clusterTls := .Values.clusterTls | default dict }}
{{- if and .Release.IsUpgrade (not (and $clusterTls.secretName $clusterTls.allowPlain)) }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if gt (int (dig "status" "replicas" 0 $set)) 1 }}
{{- $pod := toJson $set.spec.template }}
{{- $hadTls := contains "--set=cluster.tls.certfile" $pod }}
{{- if and (ne $hadTls (not (empty $clusterTls.secretName))) (not (contains "--set=cluster.tls.allow_plain" $pod)) }}
{{- fail "pods with and without clusterTls cannot connect: upgrade with clusterTls.secretName and clusterTls.allowPlain=true first" }}
{{- end }}
{{- end }}
{{- end }}
