ingress: { enabled: true }
httpRoute: { enabled: true, parentRefs: [{ name: public }] }
upstreamIngress: { enabled: true, className: nginx, hosts: [agents.example.com], tlsSecret: agents-tls }
upstreamHttpRoute: { enabled: true, parentRefs: [{ name: public }] }
service: { proxy: { appProtocol: kubernetes.io/h2c } }
