apiVersion: v2
name: piko
description: A Piko cluster, which routes clients to services that are not publicly reachable.
type: application
version: 1.2.2
appVersion: '1.2.2'
kubeVersion: '>=1.25.0-0'
keywords: [tunnel, proxy, gateway]
