# -- Agents; two, so that rolling them fails no request.
replicaCount: 2

image:
  # -- Where the image is.
  repository: piko
  # -- Its tag; the version of the chart when empty.
  tag: ''
  # -- When it is pulled.
  pullPolicy: IfNotPresent

# -- Secrets for the registry.
imagePullSecrets: []
# -- Replaces the name of the chart in names.
nameOverride: ''
# -- Replaces all of the names.
fullnameOverride: ''

# -- Settings of the agent, as in docs/reference/agent.md; `listeners` and `connect.url` are needed.
config:
  connect:
    url: http://piko-upstream:8001
  listeners:
    - endpoint_id: my-endpoint
      addr: my-service:80

token:
  # -- A Secret with the agent's token; it is read again for each connection.
  existingSecret: ''
  # -- The key of the token in it.
  key: token

enrollment:
  # -- A Secret with a join key, in place of a token. The agents then form a StatefulSet: each enrolls under the name of its pod, and keeps its identity on a volume.
  existingSecret: ''
  # -- The key of the join key in it.
  key: join-key
  # -- Size of each volume.
  size: 1Gi
  # -- Its storage class; the default one when empty.
  storageClass: ''

# -- A Secret with certificates, mounted at /etc/piko/secrets: for `config.connect.tls.root_cas` and the like.
existingSecret: ''

# -- Port for health and metrics.
port: 5000

# -- Seconds until a pod that is told to stop is killed; `grace_period` and ten more when empty.
terminationGracePeriodSeconds: null

# -- CPU and memory. The heap takes half of the memory limit.
resources:
  requests:
    cpu: 50m
    memory: 96Mi
  limits:
    memory: 256Mi

# -- When a pod counts as available.
readinessProbe:
  periodSeconds: 2
  failureThreshold: 3
  timeoutSeconds: 2
# -- When a pod is restarted.
livenessProbe:
  periodSeconds: 10
  failureThreshold: 3
  timeoutSeconds: 5
# -- How long a pod may take to start.
startupProbe:
  periodSeconds: 2
  failureThreshold: 60

serviceAccount:
  # -- Make a service account of its own. Its token is never mounted.
  create: true
  # -- Its name; that of the release when empty.
  name: ''
  # -- Its annotations.
  annotations: {}

# -- Annotations of the pods.
podAnnotations: {}
# -- Labels of the pods.
podLabels: {}
# -- Labels of everything.
commonLabels: {}
# -- Replaces the security context of the pods, which has user and group 65532. OpenShift assigns its own: `{runAsNonRoot: true}`.
podSecurityContext: {}
# -- Replaces the security context of the container: read-only, not root, without capabilities.
securityContext: {}

# -- Where pods may run.
nodeSelector: {}
# -- What they tolerate.
tolerations: []
# -- What they are near to, or far from.
affinity: {}
# -- Their priority.
priorityClassName: ''
topologySpread:
  # -- Spread pods over hosts.
  host: true
  # -- Spread pods over zones.
  zone: false

podDisruptionBudget:
  # -- At most one pod is taken away at a time.
  enabled: true
  # -- How many at most.
  maxUnavailable: 1

podMonitor:
  # -- Let the Prometheus operator scrape the pods.
  enabled: false
  # -- Labels that it looks for.
  labels: {}
  # -- How often.
  interval: 15s

prometheusRule:
  # -- Give the alerts about agents to the Prometheus operator.
  enabled: false
  # -- Labels that it looks for.
  labels: {}
  # -- URL of a copy of docs/manage/runbooks, for the links in the alerts.
  runbooks: ''

dashboards:
  # -- Create a ConfigMap for each dashboard about agents, which the sidecar of Grafana loads.
  enabled: false
  # -- Labels that it looks for.
  labels: { grafana_dashboard: '1' }
  # -- Annotations, such as the one that names the folder.
  annotations: {}

# -- More flags, such as `--config.expand-env`.
extraArgs: []
# -- More environment variables.
extraEnv: []
# -- Secrets and ConfigMaps whose keys become environment variables.
envFrom: []
# -- Hooks of the container. The time of a `preStop` hook counts against `terminationGracePeriodSeconds`.
lifecycle: {}
# -- Containers that run before Piko starts.
initContainers: []
# -- Name servers, search domains and options of the resolver.
dnsConfig: {}
# -- More entries for /etc/hosts.
hostAliases: []
# -- More volumes.
extraVolumes: []
# -- Where these are mounted.
extraVolumeMounts: []
# -- More objects, as templates.
extraObjects: []
