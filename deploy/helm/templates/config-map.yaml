{{- $name := include "warren.name" . }}
{{- if and .Release.IsInstall (gt (int .Values.replicas) 0) (lt (int .Values.replicas) (int .Values.foundingReplicas)) }}
{{- fail (printf "replicas is %v, expected at least foundingReplicas (%v): remove that value" .Values.replicas .Values.foundingReplicas) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $name }}
  labels: {{- include "warren.labels" (list $ $name dict) | indent 4 }}
data:
  {{- if not (regexMatch "(?m)^\\s*cluster_formation.k8s.service_name\\s*=" (.Values.config | default "")) }}
  service_name: {{ $name }}-nodes
  {{- end }}
  warren.conf: |
    # Nodes are called rabbit@{{ $name }}-0.{{ $name }}-nodes and so on.
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.k8s.service_name = {{ $name }}-nodes
    {{- with .Values.foundingReplicas }}
    cluster_formation.target_cluster_size_hint = {{ int . }}
    {{- end }}
    # By default, the entry point of the image accepts guest from other hosts.
    loopback_users.guest = true
    # For HTTP publishing: warren.http_publish.port = 15680
    {{- if .Values.tls.secretName }}
    listeners.ssl.default = 5671
    {{- range $plugin, $port := dict "mqtt" 8883 "stomp" 61614 "stream" 5551 }}
    {{- if or (has (print "rabbitmq_" $plugin) $.Values.plugins) (has (print "rabbitmq_web_" $plugin) $.Values.plugins) }}
    {{ $plugin }}.listeners.ssl.default = {{ $port }}
    {{- end }}
    {{- end }}
    {{- $prefixes := list "ssl_options" }}
    {{- range $plugin := list "management" "web_mqtt" "web_stomp" "web_amqp" }}
    {{- if has (print "rabbitmq_" $plugin) $.Values.plugins }}
    {{- $prefixes = append $prefixes (print $plugin ".ssl") }}
    {{- end }}
    {{- end }}
    {{- range $prefixes }}
    {{ . }}.certfile = /etc/warren-tls/tls.crt
    {{ . }}.keyfile = /etc/warren-tls/tls.key
    {{- end }}
    {{- end }}
    {{- if include "warren.hasDefinitions" . }}
    load_definitions = /etc/warren-definitions
    {{- end }}
    {{- if .Values.pluginFiles }}
    warren.plugins_dir = /etc/warren:/opt/warren/plugins
    {{- end }}
    {{- with .Values.config }}
    {{- trim . | nindent 4 }}
    {{- end }}
  {{- $atoms := list }}
  {{- range .Values.plugins }}
  {{- $atoms = append $atoms (ternary . (squote .) (regexMatch "^[a-z]\\w*$" .)) }}
  {{- end }}
  enabled_plugins: |
    [{{ join "," $atoms }}].
  {{- with .Values.advancedConfig }}
  advanced.config: {{ toJson . }}
  {{- end }}
  {{- range $file, $code := .Values.pluginFiles }}
  {{ $file }}: {{ toJson $code }}
  {{- end }}
{{- if include "warren.hasDefinitions" . }}
{{- $policies := list }}
{{- range .Values.policies }}
{{- $policies = append $policies (mergeOverwrite (dict "vhost" "/") .) }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-definitions
  labels: {{- include "warren.labels" (list $ $name dict) | indent 4 }}
data:
  chart-definitions.json: {{ toJson .Values.definitions | quote }}
  chart-policies.json: {{ toJson (dict "policies" $policies) | quote }}
{{- end }}
