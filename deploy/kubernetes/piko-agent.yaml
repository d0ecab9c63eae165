# Rendered from deploy/helm by `make chart`; change the chart, not this file.
# Create the Secret piko-cluster first:
#   kubectl -n piko create secret generic piko-cluster \
#   --from-literal=cluster-secret="$(head -c 36 /dev/urandom | base64)"
---
# Source: piko-agent/templates/availability.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: piko-agent
  namespace: piko
  labels:
    helm.sh/chart: piko-agent-2.0.0
    app.kubernetes.io/name: piko-agent
    app.kubernetes.io/instance: "piko-agent"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  # An unready pod, such as an agent whose server is down, must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: piko-agent
      app.kubernetes.io/instance: "piko-agent"
---
# Source: piko-agent/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: piko-agent
  namespace: piko
  labels:
    helm.sh/chart: piko-agent-2.0.0
    app.kubernetes.io/name: piko-agent
    app.kubernetes.io/instance: "piko-agent"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
# Source: piko-agent/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: piko-agent
  namespace: piko
  labels:
    helm.sh/chart: piko-agent-2.0.0
    app.kubernetes.io/name: piko-agent
    app.kubernetes.io/instance: "piko-agent"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
data:
  agent.yaml: |
    # piko agent start
    connect:
      url: http://piko-upstream:8001
    listeners:
    - addr: my-service:80
      endpoint_id: my-endpoint
    server:
      bind_addr: :5000
      enabled: true
---
# Source: piko-agent/templates/configmap.yaml
# Limits the allowlists of pods from earlier revisions, so that removing an entry takes effect
# even while a rollout is stuck.
apiVersion: v1
kind: ConfigMap
metadata:
  name: piko-agent-allow-limit
  namespace: piko
  labels:
    helm.sh/chart: piko-agent-2.0.0
    app.kubernetes.io/name: piko-agent
    app.kubernetes.io/instance: "piko-agent"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
data:
  allow-limit.yaml: |
    listeners: []
---
# Source: piko-agent/templates/agents.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: piko-agent
  namespace: piko
  labels:
    helm.sh/chart: piko-agent-2.0.0
    app.kubernetes.io/name: piko-agent
    app.kubernetes.io/instance: "piko-agent"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      # Wait until a new agent has its tunnels before terminating an old one.
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: piko-agent
      app.kubernetes.io/instance: "piko-agent"
  template:
    metadata:
      labels:
        helm.sh/chart: piko-agent-2.0.0
        app.kubernetes.io/name: piko-agent
        app.kubernetes.io/instance: "piko-agent"
        app.kubernetes.io/version: "2.0.0"
        app.kubernetes.io/managed-by: Helm
      annotations:
        # Roll the pods when the config changes, since not all settings can be reloaded.
        checksum/config: b67c1e545933335222848ab628cf1d97294ac9c0b4af9b0535af4eae76ecba65
    spec:
      serviceAccountName: piko-agent
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 70
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each restart would make private keys on the volume readable by the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: piko-agent
              app.kubernetes.io/name: piko-agent
      containers:
        - name: piko
          image: "piko:2.0.0"
          imagePullPolicy: IfNotPresent
          args:
            - agent
            - start
            - --config.path=/etc/piko/config/agent.yaml
          ports:
            - name: http
              containerPort: 5000
              protocol: TCP
          startupProbe:
            httpGet:
              path: /health
              port: http
            failureThreshold: 60
            periodSeconds: 2
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            failureThreshold: 3
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet:
              path: /health
              port: http
            failureThreshold: 3
            periodSeconds: 10
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: config
              mountPath: /etc/piko/config
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: piko-agent
