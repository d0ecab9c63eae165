apiVersion: v2
name: piko
description: A Piko cluster, which routes clients to services that are not publicly reachable.
type: application
version: 2.0.0
appVersion: '2.0.0'
kubeVersion: '>=1.25.0-0'
keywords: [tunnel, proxy, gateway]
