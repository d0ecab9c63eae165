apiVersion: v2
name: piko-agent
description: Agents that make services of this cluster reachable through Piko.
type: application
version: 0.4.0
appVersion: '0.4.0'
kubeVersion: '>=1.25.0-0'
keywords: [tunnel, proxy, agent]
