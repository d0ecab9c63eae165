# -- Nodes of the cluster. Prefer more of them to `config.workers`: pods spread over machines and fail one by one. Ignored when `autoscaling.enabled`.
replicaCount: 3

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

# -- Settings of the node, as in docs/reference/server.md. The chart sets what the cluster needs; what is here wins.
config: {}

server:
  # -- Port for clients.
  proxyPort: 8000
  # -- Port for agents.
  upstreamPort: 8001
  # -- Port for operators.
  adminPort: 8002
  # -- Port for the other nodes.
  gossipPort: 8003
  # -- Port for `proxy.redirect_addr`, which the Service for clients offers as port 80; none with 0.
  redirectPort: 0
  # -- Port for `acme.dns.bind_addr`, which the Service for clients offers as port 53, over UDP and TCP; none with 0.
  dnsPort: 0

clusterSecret:
  # -- Encrypt everything between the nodes.
  enabled: true
  # -- A Secret with the key `cluster-secret`; one is made, and kept, when empty. Argo CD and `helm template` need it: they would make a new one each time.
  existingSecret: ''

# -- A Secret with keys and certificates, mounted at /etc/piko/secrets: for `config.proxy.auth.hmac_secret_key_file` and the like.
existingSecret: ''

tls:
  # -- A TLS Secret, such as cert-manager makes, for the proxy port.
  proxySecret: ''
  # -- The same for the upstream port.
  upstreamSecret: ''
  # -- The same for the admin port.
  adminSecret: ''

state:
  # -- Give each node a volume for `state_dir`: tenants made at run time, blocks, revocations and the counts of usage then outlive a stop of all nodes.
  enabled: false
  # -- Size of the volume.
  size: 100Mi
  # -- Its storage class; the default one when empty.
  storageClass: ''
  # -- A Secret whose key `url` is the URL of a PostgreSQL database. It keeps the same, without volumes.
  urlSecret: ''

# -- Seconds until a pod that is told to stop is killed; `grace_period` and ten more when empty.
terminationGracePeriodSeconds: null
# -- Seconds that a new pod is ready before the next one is replaced. Kubernetes before 1.34 does not wait.
minReadySeconds: 5

# -- CPU and memory. The heap takes half of the memory limit.
resources:
  requests:
    cpu: 250m
    memory: 256Mi
  limits:
    memory: 512Mi

# -- When a pod takes requests.
readinessProbe:
  periodSeconds: 2
  failureThreshold: 1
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

autoscaling:
  # -- Let the number of nodes follow the upstreams. Needs an adapter for custom metrics; CPU misleads.
  enabled: false
  # -- Nodes at least.
  minReplicas: 3
  # -- Nodes at most.
  maxReplicas: 10
  # -- Upstreams that one node should have.
  upstreamsPerNode: 5000

service:
  proxy:
    # -- Type of the Service for clients.
    type: ClusterIP
    # -- Its port, such as 443; `server.proxyPort` with 0.
    port: 0
    # -- The protocol that gateways speak to it: `kubernetes.io/h2c` for gRPC. When empty `http`, or `https` if the port has TLS.
    appProtocol: ''
    # -- `Local` lets Piko see the addresses that connect to a LoadBalancer or NodePort; `Cluster` when empty.
    externalTrafficPolicy: ''
    # -- Networks that a LoadBalancer admits; all when empty.
    loadBalancerSourceRanges: []
    # -- Class of a LoadBalancer; the default one when empty.
    loadBalancerClass: ''
    # -- Its port on each host; Kubernetes chooses one with 0.
    nodePort: 0
    # -- The same for `server.redirectPort`.
    redirectNodePort: 0
    # -- The same for `server.dnsPort`, over UDP and TCP.
    dnsNodePort: 0
    # -- Its annotations.
    annotations: {}
  upstream:
    # -- Type of the Service for agents.
    type: ClusterIP
    # -- `Local` lets Piko see the addresses that connect to a LoadBalancer or NodePort; `Cluster` when empty.
    externalTrafficPolicy: ''
    # -- Networks that a LoadBalancer admits; all when empty.
    loadBalancerSourceRanges: []
    # -- Class of a LoadBalancer; the default one when empty.
    loadBalancerClass: ''
    # -- Its port on each host; Kubernetes chooses one with 0.
    nodePort: 0
    # -- Its annotations.
    annotations: {}
  admin:
    # -- Annotations of the Service for operators, which is never reachable from outside.
    annotations: {}

ingress:
  # -- Route clients through an Ingress. List its controller in `config.proxy.trusted_proxies`.
  enabled: false
  # -- Class of the Ingress.
  className: ''
  # -- Its annotations: no total timeout, for streams.
  annotations: {}
  # -- Host names, wildcards included.
  hosts: ['*.piko.example.com']
  # -- TLS secret of these hosts, such as cert-manager makes.
  tlsSecret: ''

httpRoute:
  # -- Route clients through a Gateway. List it in `config.proxy.trusted_proxies`.
  enabled: false
  # -- Gateways that the route belongs to.
  parentRefs: []
  # -- Host names, wildcards included.
  hostnames: ['*.piko.example.com']

upstreamIngress:
  # -- Route agents through an Ingress. Set `config.upstream.auth` first, and list its controller in `config.upstream.trusted_proxies`.
  enabled: false
  # -- Class of the Ingress.
  className: ''
  # -- Its annotations: tunnels are WebSockets that stay open.
  annotations: {}
  # -- Host names.
  hosts: [agents.example.com]
  # -- TLS secret of these hosts.
  tlsSecret: ''

upstreamHttpRoute:
  # -- Route agents through a Gateway. Set `config.upstream.auth` first, and list it in `config.upstream.trusted_proxies`.
  enabled: false
  # -- Gateways that the route belongs to.
  parentRefs: []
  # -- Host names.
  hostnames: [agents.example.com]

networkPolicy:
  # -- Let only the nodes reach the gossip port, and only `adminFrom` the admin port.
  enabled: true
  # -- Who may reach the admin port; pods of the same namespace when empty.
  adminFrom: []
  # -- Hosts that may reach the upstream port; all when empty.
  upstreamFrom: []
  # -- Hosts that may reach the proxy port; all when empty.
  proxyFrom: []

podMonitor:
  # -- Let the Prometheus operator scrape the pods.
  enabled: false
  # -- Labels that it looks for.
  labels: {}
  # -- How often.
  interval: 15s
  token:
    # -- A Secret with a token that may read the admin port; needed with `config.admin.auth`.
    existingSecret: ''
    # -- The key of the token in it.
    key: token

prometheusRule:
  # -- Give the alerts about nodes to the Prometheus operator.
  enabled: false
  # -- Labels that it looks for.
  labels: {}
  # -- URL of a copy of docs/manage/runbooks, for the links in the alerts.
  runbooks: ''

dashboards:
  # -- Create a ConfigMap for each dashboard about nodes, which the sidecar of Grafana loads.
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
