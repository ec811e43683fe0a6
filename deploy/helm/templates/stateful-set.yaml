{{- $name := include "warren.name" . }}
{{- $clusterTls := .Values.clusterTls | default dict }}
{{- $zones := .Values.zones | default dict }}
{{- $standby := .Values.standby | default dict }}
{{- $configFiles := list }}
{{- if $zones.readNode }}{{ $configFiles = append $configFiles "/etc/warren-zone/zone.conf" }}{{ end }}
{{- if .Values.configSecret }}{{ $configFiles = append $configFiles "/etc/warren-secret/warren.conf" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  labels: {{- include "warren.labels" (list $ $name dict) | indent 4 }}
  {{- if ne (int .Values.replicas) 3 }}
  annotations:
    values/replicas: {{ int .Values.replicas | quote }}
  {{- end }}
spec:
  replicas: {{ include "warren.replicas" . }}
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenScaled: Retain
    whenDeleted: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ quote $name }}
  template:
    metadata:
      {{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
      {{- /* A changed checksum restarts the pods. The defaults need none. */}}
      {{- if or .Values.config .Values.advancedConfig .Values.pluginFiles .Values.tls.secretName (include "warren.hasDefinitions" .) (ne (join "," .Values.plugins) "rabbitmq_management,rabbitmq_prometheus") }}
      {{- $_ := set $annotations "checksum/configuration" (include (print .Template.BasePath "/config-map.yaml") . | sha256sum) }}
      {{- end }}
      {{- with $annotations }}
      annotations: {{- include "warren.strings" . | indent 8 }}
      {{- end }}
      labels: {{- include "warren.labels" (list $ $name .Values.podLabels) | indent 8 }}
    spec:
      serviceAccountName: {{ quote $name }}
      terminationGracePeriodSeconds: 600
      {{- include "warren.podFields" . | nindent 6 }}
      affinity:
        {{- range $kind, $rules := .Values.affinity }}
        {{ $kind }}: {{ toJson $rules }}
        {{- end }}
        {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: {{ quote $name }}
        {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ if $zones.required }}DoNotSchedule{{ else }}ScheduleAnyway{{ end }}
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: {{ quote $name }}
      {{- if $zones.readNode }}
      initContainers:
        - name: zone
          {{- include "warren.image" . | nindent 10 }}
          command: [node, --input-type=module, --eval, {{ .Files.Get "files/zone.mjs" | toJson }}]
          workingDir: /etc/warren-zone
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: NODE_EXTRA_CA_CERTS
              value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
          resources: {{ toJson .Values.resources }}
          {{ include "warren.containerSecurity" . }}
          volumeMounts:
            - name: zone
              mountPath: /etc/warren-zone
      {{- end }}
      containers:
        - name: warren
          {{- include "warren.image" . | nindent 10 }}
          command: [warren, --data-dir, /var/lib/warren, --config, /etc/warren/warren.conf]
          {{- if or $clusterTls.secretName $standby.otherSite }}
          args:
          {{- end }}
          {{- if $standby.otherSite }}
            {{- range $index, $address := $standby.otherSite }}
            - {{ printf "--set=standby.other_site.%d=%s" (add1 $index) $address | quote }}
            {{- end }}
            - --set=standby.cookie=$(STANDBY_COOKIE)
            {{- with $standby.exclude }}
            - {{ print "--set=standby.exclude=" (replace "$" "$$" .) | quote }}
            {{- end }}
          {{- end }}
          {{- if $clusterTls.secretName }}
            - --set=cluster.tls.cacertfile=/etc/warren-cluster-tls/ca.crt
            - --set=cluster.tls.certfile=/etc/warren-cluster-tls/tls.crt
            - --set=cluster.tls.keyfile=/etc/warren-cluster-tls/tls.key
            {{- if $clusterTls.allowPlain }}
            - --set=cluster.tls.allow_plain=true
            {{- end }}
            {{- if include "warren.hasAdminTls" . }}
            - --set=warren.admin_tls.port=25671
            - --set=warren.admin_tls.certfile=/etc/warren-cluster-tls/tls.crt
            - --set=warren.admin_tls.keyfile=/etc/warren-cluster-tls/tls.key
            {{- end }}
          {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          env:
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.cookieSecret | default $name | quote }}
                  key: cookie
            - name: WARREN_SECONDARY_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.cookieSecret | default $name | quote }}
                  key: secondary-cookie
                  optional: true
            - name: RABBITMQ_DEFAULT_USER
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.userSecret | default $name | quote }}
                  key: username
                  optional: {{ not .Values.userSecret }}
            - name: RABBITMQ_DEFAULT_PASS
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.userSecret | default $name | quote }}
                  key: password
                  optional: {{ not .Values.userSecret }}
            {{- if $standby.otherSite }}
            - name: STANDBY_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ required "standby.otherSite is set, expected standby.secretName" $standby.secretName | quote }}
                  key: cookie
            {{- end }}
            - name: WARREN_REQUIRE_DEFAULT_USER
              value: 'true'
            {{- if not (regexMatch "(?m)^\\s*feature_flags.auto_enable(_delay)?\\s*=" (.Values.config | default "")) }}
            - name: WARREN_AUTO_ENABLE_DELAY
              value: '86400'
            {{- end }}
            - name: WARREN_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: RABBITMQ_ENABLED_PLUGINS_FILE
              value: /etc/warren/enabled_plugins
            - name: WARREN_K8S_SERVICE_NAME
              valueFrom:
                configMapKeyRef:
                  name: {{ quote $name }}
                  key: service_name
                  optional: true
            {{- with $configFiles }}
            - name: RABBITMQ_CONFIG_FILES
              value: {{ join ":" . }}
            {{- end }}
            {{- if .Values.advancedConfig }}
            - name: RABBITMQ_ADVANCED_CONFIG_FILE
              value: /etc/warren/advanced.config
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- range include "warren.clientPorts" . | fromYamlArray }}
            - name: {{ .name }}
              containerPort: {{ .port }}
            {{- end }}
            - name: prometheus
              containerPort: 15692
            - name: prometheus-tls
              containerPort: 15691
            - name: peers
              containerPort: 25672
            {{- if $standby.otherSite }}
            - name: standby
              containerPort: 25680
            {{- end }}
            {{- if include "warren.hasAdminTls" . }}
            - name: admin-tls
              containerPort: 25671
            {{- end }}
          {{- range $kind, $probe := include "warren.probes" . | fromYaml }}
          {{- $given := get $.Values $kind | default dict }}
          {{- if dig "enabled" true $given }}
          {{- range $key, $value := omit $given "enabled" }}{{ $_ := set $probe $key $value }}{{ end }}
          {{- if not (pick $given "exec" "httpGet" "tcpSocket" "grpc") }}
          {{- /* warrenctl gives up before the kubelet does, so that the event has the reason. */}}
          {{- $seconds := max 1 (sub (int $probe.timeoutSeconds) 2) | toString }}
          {{- $command := list "warrenctl" "--data-dir" "/var/lib/warren" "-q" "-t" $seconds $probe.check }}
          {{- $_ := set $probe "exec" (dict "command" $command) }}
          {{- end }}
          {{ $kind }}: {{ omit $probe "check" | toJson }}
          {{- end }}
          {{- end }}
          lifecycle:
            preStop:
              exec:
                command: [warrenctl, --data-dir, /var/lib/warren, -t, '570', pre_stop]
          resources: {{- toYaml .Values.resources | nindent 12 }}
          {{ include "warren.containerSecurity" . }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/warren
            - name: configuration
              mountPath: /etc/warren
            {{- if .Values.tls.secretName }}
            - name: tls
              mountPath: /etc/warren-tls
            {{- end }}
            {{- if include "warren.hasDefinitions" . }}
            - name: definitions
              mountPath: /etc/warren-definitions
            {{- end }}
            {{- if $clusterTls.secretName }}
            - name: cluster-tls
              mountPath: /etc/warren-cluster-tls
            {{- end }}
            {{- if .Values.configSecret }}
            - name: secret-configuration
              mountPath: /etc/warren-secret
            {{- end }}
            {{- if $zones.readNode }}
            - name: zone
              mountPath: /etc/warren-zone
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.sidecars }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - name: configuration
          configMap:
            name: {{ quote $name }}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- if include "warren.hasDefinitions" . }}
        - name: definitions
          projected:
            sources:
              - configMap:
                  name: {{ $name }}-definitions
              {{- with .Values.definitionsSecret }}
              - secret:
                  name: {{ quote . }}
              {{- end }}
        {{- end }}
        {{- with $clusterTls.secretName }}
        - name: cluster-tls
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with .Values.configSecret }}
        - name: secret-configuration
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- if $zones.readNode }}
        - name: zone
          emptyDir: {}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
