# A cluster of three nodes. Needs the image warren and a Secret, see docs/operating/deployment.md:
#
#   kubectl create secret generic warren --from-literal=cookie="$(openssl rand -hex 32)" \
#     --from-literal=username=admin --from-literal=password="$(openssl rand -hex 16)"
#   kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - config-map.yaml
  - disruption-budget.yaml
  - network-policy.yaml
  - role.yaml
  - services.yaml
  - stateful-set.yaml
configurations:
  - name-references.yaml
