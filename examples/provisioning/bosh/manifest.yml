# The part of a deployment manifest for Warren. `serial: true` updates one instance after the other.
instance_groups:
  - name: warren
    instances: 3
    azs: [z1, z2, z3]
    vm_type: default
    stemcell: default
    networks: [{ name: default }]
    persistent_disk: 10240
    update: { max_in_flight: 1, serial: true }
    jobs:
      - { name: bpm, release: bpm }
      - name: warren
        release: warren
        properties: { cookie: ((cookie)), password: ((password)) }
variables:
  - { name: cookie, type: password }
  - { name: password, type: password }
