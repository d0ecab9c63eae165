server: { redirectPort: 8080, dnsPort: 8053 }
service:
  proxy:
    type: LoadBalancer
    externalTrafficPolicy: Local
    loadBalancerClass: example.com/balancer
    loadBalancerSourceRanges: [192.0.2.0/24]
    nodePort: 30443
    redirectNodePort: 30080
    dnsNodePort: 30053
  upstream: { type: NodePort, externalTrafficPolicy: Local, nodePort: 30001 }
