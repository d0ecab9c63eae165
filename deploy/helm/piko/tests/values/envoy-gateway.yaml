httpRoute:
  enabled: true
  parentRefs: [{ name: public }]
  hostnames: [piko.example.com, '*.piko.example.com']
  tunnelHostname: piko.example.com
upstreamHttpRoute: { enabled: true, parentRefs: [{ name: public }] }
envoyGateway: { enabled: true }
