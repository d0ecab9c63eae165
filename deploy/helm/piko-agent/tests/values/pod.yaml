envFrom: [{ secretRef: { name: variables } }]
lifecycle: { preStop: { sleep: { seconds: 5 } } }
initContainers: [{ name: first, image: piko, args: [version] }]
dnsConfig: { options: [{ name: ndots, value: '2' }] }
hostAliases: [{ ip: 192.0.2.7, hostnames: [db.example.com] }]
