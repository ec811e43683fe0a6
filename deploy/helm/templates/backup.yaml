{{- $name := include "warren.name" . }}
{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $hasTls := include "warren.hasAdminTls" . }}
{{- if and (not $hasTls) (regexMatch "(?m)^\\s*cluster\\.tls\\.certfile" (.Values.config | default "")) }}
{{- fail "backup is enabled and config has cluster.tls, expected clusterTls.secretName instead" }}
{{- end }}
{{- $addresses := list }}
{{- range until (int (max (include "warren.replicas" .) 1)) }}
{{- $addresses = append $addresses (printf "%s-%d.%s-nodes:%d" $name . $name (ternary 25672 25671 (empty $hasTls))) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ trunc 45 $name }}-backup
  labels: {{- include "warren.labels" (list $ $name dict) | indent 4 }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ $backup.timeoutSeconds | default 21600 | int }}
      template:
        metadata:
          {{- with $backup.podAnnotations }}
          annotations: {{- include "warren.strings" . | indent 12 }}
          {{- end }}
          # The Services and the disruption budget must not select this pod.
          labels: {{- include "warren.labels" (list $ (print $name "-backup") .Values.podLabels) | indent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "warren.podFields" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "warren.image" . | nindent 14 }}
              command: [sh, -euc, {{ .Files.Get "files/backup.sh" | toJson }}]
              workingDir: /backup
              env:
                - name: RABBITMQ_ERLANG_COOKIE
                  valueFrom:
                    secretKeyRef:
                      name: {{ .Values.cookieSecret | default $name | quote }}
                      key: cookie
                - name: NAME
                  value: {{ quote $name }}
                - name: KEEP
                  value: {{ $backup.keep | default 7 | int | quote }}
                - name: ADDRESSES
                  value: {{ join " " $addresses | quote }}
                {{- if $hasTls }}
                - name: OPTIONS
                  value: --cacertfile /etc/warren-cluster-tls/ca.crt
                {{- end }}
              resources: {{ $backup.resources | default dict | toJson }}
              {{ include "warren.containerSecurity" . }}
              volumeMounts:
                - name: backup
                  mountPath: /backup
                {{- if $hasTls }}
                - name: cluster-tls
                  mountPath: /etc/warren-cluster-tls
                {{- end }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ required "backup is enabled, expected backup.claimName" $backup.claimName | quote }}
            {{- if $hasTls }}
            - name: cluster-tls
              secret:
                secretName: {{ quote .Values.clusterTls.secretName }}
                items: [{ key: ca.crt, path: ca.crt }]
            {{- end }}
{{- end }}
