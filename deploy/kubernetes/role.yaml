# Lets a terminating pod read the desired number of replicas, to distinguish a restart from a scale-down.
# A pod with an empty volume also reads which pods and volume claims may hold a cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [warren]
    verbs: [get]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: warren
subjects:
  - kind: ServiceAccount
    name: warren
