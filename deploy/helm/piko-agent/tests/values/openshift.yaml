podSecurityContext: { runAsNonRoot: true }
extraArgs: [--config.expand-env]
podDisruptionBudget: { maxUnavailable: 34% }
