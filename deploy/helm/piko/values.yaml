# -- Number of Piko nodes. Prefer more replicas to `config.workers`, because pods spread across machines and fail independently. Ignored if `autoscaling.enabled` is set.
replicaCount: 3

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

# -- Node settings; see docs/reference/server.md. The chart sets what a cluster needs, and values here take precedence, except for `cluster.node_id_prefix` and, with `state.enabled`, `state_dir`.
config: {}
# -- Where pods read `config`. With `pod`, each pod keeps its own copy, so a failed upgrade cannot harm it. With `configMap`, all pods reload one ConfigMap, which you can edit.
configSource: pod

# -- Fail unless both `publicKeys` are given. `piko init` sets it.
requirePublicKeys: false
publicKeys:
  # -- Text of `piko/public.pem`, passed with `--set-file`, for the proxy and upstream ports. Turns on their authentication. They must have no other key in `config`.
  signing: null
  # -- Text of `piko/admin-public.pem`, passed with `--set-file`, for the admin port. Turns on its authentication. It must have no other key in `config`.
  admin: null

server:
  # -- Proxy port, for clients.
  proxyPort: 8000
  # -- Upstream port, for agents.
  upstreamPort: 8001
  # -- Admin port, for operators.
  adminPort: 8002
  # -- Gossip port, for other nodes.
  gossipPort: 8003
  # -- Port for `proxy.redirect_addr`, exposed as port 80 of the proxy Service. 0 disables it.
  redirectPort: 0
  # -- Port for `acme.dns.bind_addr`, exposed as UDP and TCP port 53 of the proxy Service. 0 disables it.
  dnsPort: 0

clusterSecret:
  # -- Encrypt all traffic between nodes.
  enabled: true
  # -- Existing Secret with the key `cluster-secret`. If empty, the chart uses the Secret `<full name>-cluster`, and a hook generates it if it is missing. Required with Argo CD and `helm template`, which would generate a new secret on every render.
  existingSecret: ''

# -- Existing Secret with keys and certificates, mounted at /etc/piko/secrets for settings such as `config.proxy.auth.hmac_secret_key_file`.
existingSecret: ''

tls:
  # -- TLS Secret for the proxy port, for example from cert-manager.
  proxySecret: ''
  # -- TLS Secret for the upstream port.
  upstreamSecret: ''
  # -- TLS Secret for the admin port.
  adminSecret: ''

state:
  # -- Give each node a persistent volume for `state_dir`, so that tenants created at run time, blocks, revocations and usage counters survive a full cluster restart.
  enabled: false
  # -- Volume size. Kubernetes refuses to change it later: expand each claim instead.
  size: 100Mi
  # -- Storage class. Empty uses the cluster's default.
  storageClass: ''
  # -- Existing Secret with a PostgreSQL URL in the key `url`. The database stores the same state, with no need for volumes.
  urlSecret: ''

# -- Seconds before a terminating pod is killed. Defaults to `config.grace_period` plus 10 seconds.
terminationGracePeriodSeconds: null
# -- Seconds that a new pod must be ready before the next one is replaced. Kubernetes before 1.34 does not wait.
minReadySeconds: 5

# -- CPU and memory requests and limits. The heap limit is half of the memory limit.
resources:
  requests:
    cpu: 250m
    memory: 256Mi
  limits:
    memory: 512Mi

# -- Readiness probe timing. With a threshold of 1, a single slow probe removes a busy node.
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
  zone: true

podDisruptionBudget:
  # -- Create a PodDisruptionBudget.
  enabled: true
  # -- Maximum number of pods that can be evicted at a time.
  maxUnavailable: 1

autoscaling:
  # -- Scale the number of nodes by connected upstreams. Requires a custom metrics adapter, since CPU is a poor signal.
  enabled: false
  # -- Minimum number of nodes.
  minReplicas: 3
  # -- Maximum number of nodes.
  maxReplicas: 10
  # -- Target number of upstreams per node. The default fits the default memory limit, with TLS and after the loss of one of three nodes. Raise both together; see docs/manage/sizing.md.
  upstreamsPerNode: 1500

service:
  proxy:
    # -- Type of the proxy Service, which clients connect to.
    type: ClusterIP
    # -- Service port, such as 443. With 0, `server.proxyPort` is used.
    port: 0
    # -- Protocol that gateways use to reach the Service, such as `kubernetes.io/h2c` for gRPC. Defaults to `http`, or to `kubernetes.io/ws` if agents use this port through `httpRoute`. With TLS, the defaults are `https` and `kubernetes.io/wss`.
    appProtocol: ''
    # -- Set to `Local` to preserve client IPs with a LoadBalancer or NodePort. Defaults to `Cluster`.
    externalTrafficPolicy: ''
    # -- CIDR ranges that may connect to a LoadBalancer. Empty allows all.
    loadBalancerSourceRanges: []
    # -- Load balancer class. Empty uses the cluster's default.
    loadBalancerClass: ''
    # -- Node port. With 0, Kubernetes picks one.
    nodePort: 0
    # -- Node port for `server.redirectPort`. With 0, Kubernetes picks one.
    redirectNodePort: 0
    # -- UDP and TCP node port for `server.dnsPort`. With 0, Kubernetes picks one.
    dnsNodePort: 0
    # -- Set to `PreferDualStack` or `RequireDualStack` for IPv4 and IPv6. Defaults to `SingleStack`.
    ipFamilyPolicy: ''
    # -- IP families, such as `[IPv4, IPv6]`. The first cannot change later. Empty uses the cluster's default.
    ipFamilies: []
    # -- Annotations for the proxy Service.
    annotations: {}
  upstream:
    # -- Type of the upstream Service, which agents connect to.
    type: ClusterIP
    # -- Service port, such as 443. With 0, `server.upstreamPort` is used.
    port: 0
    # -- Set to `Local` to preserve client IPs with a LoadBalancer or NodePort. Defaults to `Cluster`.
    externalTrafficPolicy: ''
    # -- CIDR ranges that may connect to a LoadBalancer. Empty allows all.
    loadBalancerSourceRanges: []
    # -- Load balancer class. Empty uses the cluster's default.
    loadBalancerClass: ''
    # -- Node port. With 0, Kubernetes picks one.
    nodePort: 0
    # -- Set to `PreferDualStack` or `RequireDualStack` for IPv4 and IPv6. Defaults to `SingleStack`.
    ipFamilyPolicy: ''
    # -- IP families, such as `[IPv4, IPv6]`. The first cannot change later. Empty uses the cluster's default.
    ipFamilies: []
    # -- Annotations for the upstream Service.
    annotations: {}
  admin:
    # -- Set to `PreferDualStack` or `RequireDualStack` for IPv4 and IPv6. Defaults to `SingleStack`.
    ipFamilyPolicy: ''
    # -- IP families, such as `[IPv4, IPv6]`. The first cannot change later. Empty uses the cluster's default.
    ipFamilies: []
    # -- Annotations for the admin Service, which is never exposed outside the cluster.
    annotations: {}

ingress:
  # -- Create an Ingress for clients. Add its controller to `config.proxy.trusted_proxies`, and set `config.proxy.forwarded: strict`.
  enabled: false
  # -- Ingress class.
  className: ''
  # -- Ingress annotations. Disable any total request timeout, so that streaming works.
  annotations: {}
  # -- Hostnames. Wildcards are allowed.
  hosts: ['*.piko.example.com']
  # -- TLS Secret for these hosts, for example from cert-manager.
  tlsSecret: ''

httpRoute:
  # -- Create an HTTPRoute for clients. Add the Gateway to `config.proxy.trusted_proxies`, and set `config.proxy.forwarded: strict`.
  enabled: false
  # -- Gateways that the route attaches to.
  parentRefs: []
  # -- Hostnames. Wildcards are allowed.
  hostnames: ['*.piko.example.com']
  # -- The entry of `hostnames` that agents connect to with `config.upstream.share_proxy_port`. Their tunnels get a separate HTTPRoute, so that they cannot use up Envoy Gateway's connections for clients.
  tunnelHostname: ''
  # -- Request timeout of the route. `0s` disables it, because streams can be long-lived. Empty leaves out `timeouts`, which GKE rejects.
  requestTimeout: 0s

upstreamIngress:
  # -- Create an Ingress for agents. Set `config.upstream.auth` first, and add the controller to `config.upstream.trusted_proxies`.
  enabled: false
  # -- Ingress class.
  className: ''
  # -- Ingress annotations. They must allow for tunnels, which are long-lived WebSockets.
  annotations: {}
  # -- Hostnames.
  hosts: [agents.example.com]
  # -- TLS Secret for these hosts.
  tlsSecret: ''

upstreamHttpRoute:
  # -- Create an HTTPRoute for agents. Set `config.upstream.auth` first, and add the Gateway to `config.upstream.trusted_proxies`.
  enabled: false
  # -- Gateways that the route attaches to.
  parentRefs: []
  # -- Hostnames.
  hostnames: [agents.example.com]
  # -- Request timeout of the route. `0s` disables it, because tunnels are long-lived. Empty leaves out `timeouts`, which GKE rejects.
  requestTimeout: 0s

envoyGateway:
  # -- Create a BackendTrafficPolicy for the HTTPRoutes, if the cluster has that kind. On these routes, it replaces a BackendTrafficPolicy that targets the Gateway.
  enabled: false
  # -- Connections that each Envoy pod may open for each route, to all nodes together. Every tunnel and WebSocket holds one. Envoy's own default is 1,024.
  maxConnections: 50000
  # -- Client requests that each Envoy pod may have in flight, to all nodes together. Further requests get a 503. Tunnels and WebSockets do not count. `0` leaves only `maxConnections`. A limit adds the HTTPRoute `<fullname>-websockets`, which a SecurityPolicy for clients must also name.
  maxRequests: 0

networkPolicy:
  # -- Create a NetworkPolicy that restricts the gossip port to Piko nodes and the admin port to `adminFrom`.
  enabled: true
  # -- Peers that may reach the admin port. Empty allows pods in the same namespace.
  adminFrom: []
  # -- Peers that may reach the upstream port. Empty allows all.
  upstreamFrom: []
  # -- Peers that may reach the proxy port. Empty allows all.
  proxyFrom: []

podMonitor:
  # -- Create a PodMonitor for the Prometheus Operator.
  enabled: false
  # -- PodMonitor labels, to match the operator's selector.
  labels: {}
  # -- Scrape interval.
  interval: 15s
  token:
    # -- Existing Secret with a token that has read access to the admin port. Required if `config.admin.auth` is set.
    existingSecret: ''
    # -- Key of the token in the Secret.
    key: token

prometheusRule:
  # -- Create a PrometheusRule with the node alerts.
  enabled: false
  # -- PrometheusRule labels, to match the operator's selector.
  labels: {}
  # -- Base URL of a copy of docs/manage/runbooks, used for the alerts' runbook links.
  runbooks: ''

dashboards:
  # -- Create a ConfigMap for each node dashboard, for the Grafana sidecar to load.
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
