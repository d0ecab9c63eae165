apiVersion: v2
name: piko-agent
description: Piko agents, which expose services in this Kubernetes cluster through Piko.
type: application
version: 2.0.0
appVersion: '2.0.0'
kubeVersion: '>=1.25.0-0'
keywords: [tunnel, proxy, agent]
