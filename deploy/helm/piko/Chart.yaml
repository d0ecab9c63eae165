apiVersion: v2
name: piko
description: A Piko cluster, which routes clients to services that are not publicly reachable.
type: application
version: 1.2.3
appVersion: '1.2.3'
kubeVersion: '>=1.25.0-0'
keywords: [tunnel, proxy, gateway]
