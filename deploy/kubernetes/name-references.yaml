# Tells Kustomize which further fields namePrefix and nameSuffix must change.
nameReference:
  - kind: Service
    version: v1
    fieldSpecs:
      - kind: ConfigMap
        path: data/service_name
  - kind: StatefulSet
    fieldSpecs:
      - kind: Role
        path: rules/resourceNames
