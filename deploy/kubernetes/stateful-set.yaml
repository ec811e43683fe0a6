apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
spec:
  replicas: 3
  serviceName: warren-nodes
  # After a cold start, a node becomes ready only when a majority is running. Starting pods in order would deadlock.
  podManagementPolicy: Parallel
  # Keep the volumes of removed pods. With Delete, scaling to 0 would delete every message.
  persistentVolumeClaimRetentionPolicy:
    whenScaled: Retain
    whenDeleted: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: warren
  template:
    metadata:
      labels:
        app.kubernetes.io/name: warren
    spec:
      serviceAccountName: warren
      # The environment variables that Kubernetes derives from service names could collide with RABBITMQ_* settings.
      enableServiceLinks: false
      # Covers the preStop hook, plus 30 s for the stop that follows.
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
                    app.kubernetes.io/name: warren
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: warren
      containers:
        - name: warren
          image: warren:0.18.0
          command: [warren, --data-dir, /var/lib/warren, --config, /etc/warren/warren.conf]
          env:
            # The cookie is not mounted as a file: fsGroup would make it group-readable, which Warren refuses.
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: cookie
            # Exists only while the cookie is rotated.
            - name: WARREN_SECONDARY_COOKIE
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: secondary-cookie
                  optional: true
            # The user that is created with the cluster. The default is guest, who may log in only from the same pod.
            - name: RABBITMQ_DEFAULT_USER
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: username
                  optional: true
            - name: RABBITMQ_DEFAULT_PASS
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: password
                  optional: true
            # The pod stops if the Secret has only one of these two keys.
            - name: WARREN_REQUIRE_DEFAULT_USER
              value: 'true'
            # feature_flags.auto_enable_delay: an upgrade can be rolled back for a day after the last pod has got it.
            - name: WARREN_AUTO_ENABLE_DELAY
              value: '86400'
            # The default of node_tags.az. From 1.35 on, Kubernetes copies this label from the machine to the pod.
            - name: WARREN_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: RABBITMQ_ENABLED_PLUGINS_FILE
              value: /etc/warren/enabled_plugins
            - name: WARREN_K8S_SERVICE_NAME
              valueFrom:
                configMapKeyRef:
                  name: warren
                  key: service_name
                  optional: true
          # The TLS ports are open only if warren.conf configures them. The ports of MQTT, STOMP, streams and SMTP also
          # need their plugins.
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
          # These probes also pass while the node waits for other nodes. They tolerate 10 minutes without an answer at
          # startup, and 2 minutes afterwards. A node that fails them cannot hand over its queues, so they have a
          # shorter grace period than the pod. With -q, a probe that passes does not start Node.js.
          startupProbe:
            exec:
              command: [warrenctl, --data-dir, /var/lib/warren, -q, -t, '10', ping]
            periodSeconds: 10
            timeoutSeconds: 12
            failureThreshold: 60
            terminationGracePeriodSeconds: 30
          livenessProbe:
            exec:
              command: [warrenctl, --data-dir, /var/lib/warren, -q, -t, '10', ping]
            periodSeconds: 30
            timeoutSeconds: 12
            failureThreshold: 4
            terminationGracePeriodSeconds: 30
          # Passes when the node accepts clients. It keeps passing without a majority, so that clients stay connected.
          readinessProbe:
            exec:
              command: [warrenctl, --data-dir, /var/lib/warren, -q, -t, '10', check_port_connectivity]
            periodSeconds: 10
            timeoutSeconds: 12
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command: [warrenctl, --data-dir, /var/lib/warren, -t, '570', pre_stop]
          # A node uses one CPU core, plus a little for disk I/O. Publishers are blocked at 0.4 of the memory limit.
          resources:
            requests:
              cpu: 500m
              memory: 2Gi
            limits:
              memory: 2Gi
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
      volumes:
        - name: configuration
          configMap:
            name: warren
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
