fullnameOverride: acme
enrollment: { existingSecret: acme-key, key: key, size: 2Gi, storageClass: fast }
config:
  listeners: [{ endpoint_id: acme, protocol: network, allow: ['10.0.0.0/24:5432'] }]
