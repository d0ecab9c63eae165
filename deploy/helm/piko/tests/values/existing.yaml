clusterSecret: { existingSecret: mine }
serviceAccount: { create: false, name: other }
imagePullSecrets: [{ name: registry }]
image: { repository: registry.example.com/piko, tag: 0.5.0-rc1, pullPolicy: Always }
