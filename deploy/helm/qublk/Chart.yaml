apiVersion: v2
name: qublk
description: Replicated block volumes whose pods run elsewhere within seconds after a node dies
type: application
version: 0.6.0
kubeVersion: ">=1.32.0-0"
