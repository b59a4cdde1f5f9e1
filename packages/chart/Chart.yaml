apiVersion: v2
name: darter
description: A drop-in replacement for Redis, as a single server, a group with Sentinels, or a cluster
type: application
version: 1.0.0
appVersion: 1.0.0
kubeVersion: ">=1.30.0-0"
