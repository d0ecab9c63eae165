podMonitor:
  enabled: true
  labels: { release: prometheus }
  interval: 30s
  token: { existingSecret: scraper, key: jwt }
prometheusRule: { enabled: true, labels: { release: prometheus }, runbooks: 'https://wiki.example.com/piko' }
dashboards: { enabled: true, annotations: { grafana_folder: Piko } }
