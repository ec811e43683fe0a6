# With these values, a release called warren equals the manifests in deploy/kubernetes, whose comments give the reasons.
# See docs/operating/deployment.md.

# The name of the resources. Default: the name of the release. As a subchart, set one of them before the installation.
# nameOverride is appended to the name of the release, and fullnameOverride replaces it. At most 52 characters in all.
nameOverride: ''
fullnameOverride: ''
# Labels for all resources and pods. Selectors and volume claims do not get them, so they can be changed later.
commonLabels: {}

image:
  repository: warren
  # Default: the version of the chart.
  tag: ''
  # Such as sha256:4f53... It replaces the tag.
  digest: ''
  # Always, IfNotPresent or Never. Default: that of Kubernetes.
  pullPolicy: ''
imagePullSecrets: []

replicas: 3
# Only for pods that cannot reach the Kubernetes API: the number of nodes that form the initial cluster.
# foundingReplicas: 3

# Publishers are blocked at 0.4 of the memory limit. Keep the limit equal to the request.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi
nodeSelector: {}
tolerations: []
priorityClassName: ''
# A podAntiAffinity replaces the default, which prefers different machines.
affinity: {}
podLabels: {}
podAnnotations: {}
# For OpenShift, which assigns the ids, set all three to null.
podSecurityContext:
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
# Added to env, envFrom and volumeMounts of the container, and to the volumes of the pod.
extraEnv: []
extraEnvFrom: []
extraVolumeMounts: []
extraVolumes: []
# More containers for the pod of each node.
sidecars: []

serviceAccount:
  annotations: {}

# Fields of a Kubernetes probe, such as periodSeconds, that override those in deploy/kubernetes/stateful-set.yaml.
# exec, httpGet, tcpSocket or grpc replaces the check. `enabled: false` removes the probe.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}

zones:
  # Pods are spread evenly over zones. If true, a pod waits instead of starting in a zone that has more pods.
  required: false
  # Before Kubernetes 1.35, a pod lacks the zone label of its machine. If true, an init container reads that label,
  # with a ClusterRole that permits get on nodes.
  readNode: false

# The Service for clients. It also takes externalTrafficPolicy, loadBalancerClass and loadBalancerSourceRanges.
service:
  # Default: ClusterIP.
  type: ''
  annotations: {}
  # The names of its ports, such as [amqps, management-tls]. Default: all.
  ports: []

# For the web UI and the HTTP API. With tls.secretName, annotate it so that the controller uses HTTPS to the pods.
ingress:
  enabled: false
  host: ''
  className: ''
  annotations: {}
  tlsSecretName: ''

# The volume of each pod. Kubernetes refuses to change these values after the installation.
storage:
  size: 10Gi
  # Default: the default class of the Kubernetes cluster.
  className: ''

# Names of existing Secrets. Default: the name of the release.
# The first has the key "cookie", and "secondary-cookie" during a rotation.
# The second has "username" and "password" of the first administrator.
cookieSecret: ''
userSecret: ''

tls:
  # An existing Secret with tls.crt and tls.key, which is mounted at /etc/warren-tls.
  secretName: ''

# TLS between nodes.
clusterTls:
  # An existing Secret with ca.crt, tls.crt and tls.key. The certificate is for servers and clients, and names each
  # pod, such as warren-0.warren-nodes. A wildcard does not match these names.
  secretName: ''
  # Also allows links without TLS. Set it for one upgrade when you turn TLS on or off.
  allowPlain: false

plugins: [rabbitmq_management, rabbitmq_prometheus]
# Plugins that are a single file: the code by the name of the file, such as sensors.mjs. Also name them in plugins.
pluginFiles: {}

# More lines for warren.conf.
config: ''
# An existing Secret whose key warren.conf has further lines, such as passwords. After a change, restart the pods.
configSecret: ''
# The contents of advanced.config.
advancedConfig: ''

# Nodes import the next three values at each start. An import deletes nothing.
# The contents of a definitions file. They are stored in a ConfigMap, so put users into definitionsSecret.
definitions: {}
# An existing Secret in which each key is a definitions file.
definitionsSecret: ''
# The default vhost is /. For example:
#   - { name: ha, pattern: '^ha\.', definition: { ha-mode: all } }
policies: []

# A CronJob that writes files such as warren_20270131T030000Z.backup.
backup:
  enabled: false
  schedule: 0 3 * * *
  # An existing PersistentVolumeClaim, with room for two more backups than are kept.
  claimName: ''
  keep: 7
  timeoutSeconds: 21600
  podAnnotations: {}
  resources:
    requests:
      cpu: 250m
      memory: 512Mi
    limits:
      memory: 512Mi

# Makes this cluster one of two sites. Both need these values; `warrenctl standby follow` then chooses the standby.
standby:
  # The addresses of the other site, such as [mq-standby.west.example:25680].
  otherSite: []
  # An existing Secret with the key cookie, which has the same value on both sites.
  secretName: ''
  # A regular expression for the queues whose messages this site does not copy.
  exclude: ''
  # The Service NAME-standby, through which the other site reaches this one.
  service:
    type: LoadBalancer
    annotations: {}
    loadBalancerSourceRanges: []

networkPolicy:
  enabled: true
  # Further ingress rules. Istio's ambient mode needs [{ ports: [{ port: 15008 }] }].
  extraIngress: []

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
