apiVersion: v2
name: piko-agent
description: Piko agents, which expose services in this Kubernetes cluster through Piko.
type: application
version: 1.2.3
appVersion: '1.2.3'
kubeVersion: '>=1.25.0-0'
keywords: [tunnel, proxy, agent]
