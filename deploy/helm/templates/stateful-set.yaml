apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: {{ .Release.Name }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ .Release.Name }}-nodes
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenScaled: Retain
    whenDeleted: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Release.Name }}
  template:
    metadata:
      {{- /* A changed checksum restarts the pods. The defaults need none. */}}
      {{- if or .Values.config .Values.pluginFiles .Values.tls.secretName (include "warren.hasDefinitions" .) (ne (join "," .Values.plugins) "rabbitmq_management,rabbitmq_prometheus") }}
      annotations:
        checksum/configuration: {{ include (print .Template.BasePath "/config-map.yaml") . | sha256sum }}
      {{- end }}
      labels:
        app.kubernetes.io/name: {{ .Release.Name }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 600
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: {{ .Release.Name }}
            - weight: 50
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: {{ .Release.Name }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: warren
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          command: [warren, --data-dir, /var/lib/warren, --config, /etc/warren/warren.conf]
          env:
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.cookieSecret | default .Release.Name | quote }}
                  key: cookie
            - name: RABBITMQ_DEFAULT_USER
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.userSecret | default .Release.Name | quote }}
                  key: username
                  optional: {{ not .Values.userSecret }}
            - name: RABBITMQ_DEFAULT_PASS
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.userSecret | default .Release.Name | quote }}
                  key: password
                  optional: {{ not .Values.userSecret }}
            - name: WARREN_REQUIRE_DEFAULT_USER
              value: 'true'
            - name: RABBITMQ_ENABLED_PLUGINS_FILE
              value: /etc/warren/enabled_plugins
          ports:
            - name: amqp
              containerPort: 5672
            - name: amqps
              containerPort: 5671
            - name: mqtt
              containerPort: 1883
            - name: mqtts
              containerPort: 8883
            - name: web-mqtt
              containerPort: 15675
            - name: web-mqtt-tls
              containerPort: 15676
            - name: stomp
              containerPort: 61613
            - name: stomps
              containerPort: 61614
            - name: web-stomp
              containerPort: 15674
            - name: web-stomp-tls
              containerPort: 15673
            - name: stream
              containerPort: 5552
            - name: streams
              containerPort: 5551
            - name: web-amqp
              containerPort: 15678
            - name: web-amqp-tls
              containerPort: 15677
            - name: smtp
              containerPort: 2525
            - name: http-publish
              containerPort: 15680
            - name: https-publish
              containerPort: 15681
            - name: management
              containerPort: 15672
            - name: management-tls
              containerPort: 15671
            - name: prometheus
              containerPort: 15692
            - name: prometheus-tls
              containerPort: 15691
            - name: peers
              containerPort: 25672
          startupProbe:
            exec:
              command: [warrenctl, --data-dir, /var/lib/warren, -t, '10', ping]
            periodSeconds: 10
            timeoutSeconds: 12
            failureThreshold: 60
            terminationGracePeriodSeconds: 30
          livenessProbe:
            exec:
              command: [warrenctl, --data-dir, /var/lib/warren, -t, '10', ping]
            periodSeconds: 30
            timeoutSeconds: 12
            failureThreshold: 4
            terminationGracePeriodSeconds: 30
          readinessProbe:
            exec:
              command: [warrenctl, --data-dir, /var/lib/warren, -t, '10', check_port_connectivity]
            periodSeconds: 10
            timeoutSeconds: 12
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command: [warrenctl, --data-dir, /var/lib/warren, -t, '570', pre_stop]
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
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
      volumes:
        - name: configuration
          configMap:
            name: {{ .Release.Name }}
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
                  name: {{ .Release.Name }}-definitions
              {{- with .Values.definitionsSecret }}
              - secret:
                  name: {{ quote . }}
              {{- end }}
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
