# With these values, a release called warren equals the manifests in deploy/kubernetes, whose comments give the reasons.
# See docs/operating/deployment.md.
image:
  repository: warren
  # Default: the version of the chart.
  tag: ''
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

# The volume of each pod. Kubernetes refuses to change these values after the installation.
storage:
  size: 10Gi
  # Default: the default class of the Kubernetes cluster.
  className: ''

# Names of existing Secrets. Default: the name of the release.
# The first has the key "cookie". The second has "username" and "password" of the first user.
cookieSecret: ''
userSecret: ''

tls:
  # An existing Secret with tls.crt and tls.key, which is mounted at /etc/warren-tls.
  secretName: ''

plugins: [rabbitmq_management, rabbitmq_prometheus]
# Plugins that are a single file: the code by the name of the file, such as sensors.mjs. Also name them in plugins.
pluginFiles: {}

# More lines for warren.conf.
config: ''

# Nodes import the next three values at each start. An import deletes nothing.
# The contents of a definitions file. They are stored in a ConfigMap, so put users into definitionsSecret.
definitions: {}
# An existing Secret in which each key is a definitions file.
definitionsSecret: ''
# The default vhost is /. For example:
#   - { name: ha, pattern: '^ha\.', definition: { ha-mode: all } }
policies: []

networkPolicy:
  enabled: true

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
