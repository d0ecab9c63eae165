# -- Number of agents. With two, a rolling update fails no requests.
replicaCount: 2

image:
  # -- Image repository.
  repository: piko
  # -- Image tag. Defaults to the chart's `appVersion`.
  tag: ''
  # -- Image pull policy.
  pullPolicy: IfNotPresent

# -- Image pull secrets.
imagePullSecrets: []
# -- Overrides the chart name in resource names.
nameOverride: ''
# -- Overrides the full name of all resources.
fullnameOverride: ''

# -- Agent settings; see docs/reference/agent.md. `listeners` and `connect.url` are required.
config:
  connect:
    url: http://piko-upstream:8001
  listeners:
    - endpoint_id: my-endpoint
      addr: my-service:80
# -- Where pods read `config`. With `pod`, each pod keeps its own copy, so a failed upgrade cannot harm it. With `configMap`, all pods reload one ConfigMap, which you can edit.
configSource: pod

token:
  # -- Existing Secret with the agent's token. The token is re-read for each connection.
  existingSecret: ''
  # -- Key of the token in the Secret.
  key: token

enrollment:
  # -- Existing Secret with a join key, used instead of a token. The agents then run as a StatefulSet: each enrolls under its pod name and stores its identity on a volume.
  existingSecret: ''
  # -- Key that holds the join key in the Secret.
  key: join-key
  # -- Size of each volume.
  size: 1Gi
  # -- Storage class. Empty uses the cluster's default.
  storageClass: ''

# -- Existing Secret with certificates, mounted at /etc/piko/secrets for settings such as `config.connect.tls.root_cas`.
existingSecret: ''

# -- Port for health checks and metrics.
port: 5000

# -- Seconds before a terminating pod is killed. Defaults to `config.grace_period` plus 10 seconds.
terminationGracePeriodSeconds: null

# -- CPU and memory requests and limits. The heap limit is half of the memory limit.
resources:
  requests:
    cpu: 50m
    memory: 96Mi
  limits:
    memory: 256Mi

# -- Readiness probe timing.
readinessProbe:
  periodSeconds: 2
  failureThreshold: 3
  timeoutSeconds: 2
# -- Liveness probe timing.
livenessProbe:
  periodSeconds: 10
  failureThreshold: 3
  timeoutSeconds: 5
# -- Startup probe timing, which limits how long a pod may take to start.
startupProbe:
  periodSeconds: 2
  failureThreshold: 60

serviceAccount:
  # -- Create a service account. Its token is never mounted.
  create: true
  # -- Service account name. Defaults to the release's full name.
  name: ''
  # -- Service account annotations.
  annotations: {}

# -- Pod annotations.
podAnnotations: {}
# -- Pod labels.
podLabels: {}
# -- Labels added to all resources.
commonLabels: {}
# -- Replaces the default pod security context, which runs as user and group 65532. On OpenShift, which assigns its own ids, use `{runAsNonRoot: true}`.
podSecurityContext: {}
# -- Sysctls to add to the pod security context, such as `{net.ipv4.tcp_wmem: 4096 16384 1048576}`. Kubernetes allows `tcp_rmem` and `tcp_wmem` by default from 1.32, and `tcp_notsent_lowat` from 1.37.
sysctls: {}
# -- Replaces the default container security context: read-only root filesystem, non-root, all capabilities dropped.
securityContext: {}

# -- Node selector for the pods.
nodeSelector: {}
# -- Pod tolerations.
tolerations: []
# -- Pod affinity and anti-affinity rules.
affinity: {}
# -- Pod priority class.
priorityClassName: ''
topologySpread:
  # -- Prefer to spread pods across hosts.
  host: true
  # -- Prefer to spread pods across zones.
  zone: false

podDisruptionBudget:
  # -- Create a PodDisruptionBudget.
  enabled: true
  # -- Maximum number of pods that can be evicted at a time.
  maxUnavailable: 1

podMonitor:
  # -- Create a PodMonitor for the Prometheus Operator.
  enabled: false
  # -- PodMonitor labels, to match the operator's selector.
  labels: {}
  # -- Scrape interval.
  interval: 15s

prometheusRule:
  # -- Create a PrometheusRule with the agent alerts.
  enabled: false
  # -- PrometheusRule labels, to match the operator's selector.
  labels: {}
  # -- Base URL of a copy of docs/manage/runbooks, used for the alerts' runbook links.
  runbooks: ''

dashboards:
  # -- Create a ConfigMap for each agent dashboard, for the Grafana sidecar to load.
  enabled: false
  # -- ConfigMap labels, to match the Grafana sidecar's selector.
  labels: { grafana_dashboard: '1' }
  # -- ConfigMap annotations, such as the one that sets the Grafana folder.
  annotations: {}

# -- Extra command-line flags, such as `--config.expand-env`.
extraArgs: []
# -- Extra environment variables.
extraEnv: []
# -- Secrets and ConfigMaps whose keys become environment variables.
envFrom: []
# -- Container lifecycle hooks. Time spent in a `preStop` hook counts against `terminationGracePeriodSeconds`.
lifecycle: {}
# -- Init containers that run before Piko starts.
initContainers: []
# -- Pod DNS configuration: name servers, search domains and resolver options.
dnsConfig: {}
# -- Extra entries for /etc/hosts.
hostAliases: []
# -- Extra volumes.
extraVolumes: []
# -- Extra volume mounts.
extraVolumeMounts: []
# -- Extra Kubernetes objects, rendered as templates.
extraObjects: []
