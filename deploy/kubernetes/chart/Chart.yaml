apiVersion: v2
name: raft-namesrv
description: A replicated nameserver for Apache RocketMQ
type: application
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.27.0-0"
