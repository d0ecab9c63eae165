# Rendered from deploy/helm by `make chart`; change the chart, not this file.
# Create the Secret piko-cluster first:
#   kubectl -n piko create secret generic piko-cluster \
#   --from-literal=cluster-secret="$(head -c 36 /dev/urandom | base64)"
---
# Source: piko/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: piko
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: piko
      app.kubernetes.io/instance: "piko"
  policyTypes: [Ingress]
  ingress:
    # Nodes may use all ports, because a service mesh tunnels their traffic through its own port.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: piko
              app.kubernetes.io/instance: "piko"
    - from:
        - podSelector: {}
      ports:
        - port: 8002
          protocol: TCP
    - ports:
        - port: 8001
          protocol: TCP
    - ports:
        - port: 8000
          protocol: TCP
    # For `helm test`.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: piko-test
              app.kubernetes.io/instance: "piko"
      ports:
        - port: 8000
          protocol: TCP
---
# Source: piko/templates/availability.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: piko
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  # An unready pod, such as an agent whose server is down, must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: piko
      app.kubernetes.io/instance: "piko"
---
# Source: piko/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: piko
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
# Source: piko/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: piko
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
data:
  server.yaml: |
    # piko server
    admin:
      bind_addr: :8002
    cluster:
      abort_if_join_fails: false
      gossip:
        bind_addr: :8003
      join:
      - piko-nodes
      secret_file: /etc/piko/cluster/cluster-secret
    proxy:
      bind_addr: :8000
    shutdown:
      delay: 10s
    upstream:
      bind_addr: :8001
      rebalance:
        threshold: 0.2
  # False for a single node, which would otherwise wait for its own old IP: DNS still returns it
  # after the pod is replaced. Pods read this as an environment variable at startup, so changing
  # replicaCount does not restart them.
  wait-for-silent: "true"
---
# Source: piko/templates/services.yaml
# Headless Service for peer discovery. It includes nodes that are not ready yet.
apiVersion: v1
kind: Service
metadata:
  name: piko-nodes
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
  ports:
    - name: gossip
      port: 8003
      targetPort: gossip
      protocol: TCP
      appProtocol: tcp
    - name: gossip-udp
      port: 8003
      targetPort: gossip-udp
      protocol: UDP
---
# Source: piko/templates/services.yaml
# The proxy Service, for clients.
apiVersion: v1
kind: Service
metadata:
  name: piko-proxy
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
  ports:
    - name: proxy
      port: 8000
      targetPort: proxy
      protocol: TCP
      appProtocol: http
---
# Source: piko/templates/services.yaml
# The upstream Service, for agents. It carries long-lived WebSockets.
apiVersion: v1
kind: Service
metadata:
  name: piko-upstream
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
  ports:
    - name: upstream
      port: 8001
      targetPort: upstream
      protocol: TCP
      appProtocol: kubernetes.io/ws
---
# Source: piko/templates/services.yaml
# The admin Service, for operators.
apiVersion: v1
kind: Service
metadata:
  name: piko-admin
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
  ports:
    - name: admin
      port: 8002
      targetPort: admin
      protocol: TCP
      appProtocol: http
---
# Source: piko/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: piko
  namespace: piko
  labels:
    helm.sh/chart: piko-2.0.0
    app.kubernetes.io/name: piko
    app.kubernetes.io/instance: "piko"
    app.kubernetes.io/version: "2.0.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    piko/replicas: values
spec:
  replicas: 3
  serviceName: piko-nodes
  podManagementPolicy: Parallel
  minReadySeconds: 5
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: piko
      app.kubernetes.io/instance: "piko"
  template:
    metadata:
      labels:
        helm.sh/chart: piko-2.0.0
        app.kubernetes.io/name: piko
        app.kubernetes.io/instance: "piko"
        app.kubernetes.io/version: "2.0.0"
        app.kubernetes.io/managed-by: Helm
      annotations:
        # Roll the pods when the config changes, since not all settings can be reloaded.
        checksum/config: 48dea936efc5f3aad86f88fed723941a135b587bc19365ee69934eff06881923
    spec:
      serviceAccountName: piko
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
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: piko
                  app.kubernetes.io/name: piko
              topologyKey: kubernetes.io/hostname
            weight: 100
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: piko
              app.kubernetes.io/name: piko
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: piko
              app.kubernetes.io/name: piko
      containers:
        - name: piko
          image: "piko:2.0.0"
          imagePullPolicy: IfNotPresent
          args:
            - server
            - --config.path=/etc/piko/config/server.yaml
            - --cluster.node-id-prefix=$(POD_NAME)-
            # The brackets work for both IPv4 and IPv6.
            - --cluster.gossip.advertise-addr=[$(POD_IP)]:8003
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: status.podIP
            - name: PIKO_WAIT_FOR_SILENT
              valueFrom:
                configMapKeyRef:
                  name: piko
                  key: wait-for-silent
                  # After a rollback, an older chart's ConfigMap may not have this key.
                  optional: true
          ports:
            - name: proxy
              containerPort: 8000
              protocol: TCP
            - name: upstream
              containerPort: 8001
              protocol: TCP
            - name: admin
              containerPort: 8002
              protocol: TCP
            - name: gossip
              containerPort: 8003
              protocol: TCP
            - name: gossip-udp
              containerPort: 8003
              protocol: UDP
          startupProbe:
            httpGet:
              path: /health
              port: admin
              scheme: HTTP
            failureThreshold: 60
            periodSeconds: 2
          readinessProbe:
            httpGet:
              path: /ready
              port: admin
              scheme: HTTP
            failureThreshold: 3
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet:
              path: /health
              port: admin
              scheme: HTTP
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
              memory: 512Mi
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - name: config
              mountPath: /etc/piko/config
              readOnly: true
            - name: cluster
              mountPath: /etc/piko/cluster
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: piko
        - name: cluster
          secret:
            secretName: piko-cluster
            defaultMode: 0440
