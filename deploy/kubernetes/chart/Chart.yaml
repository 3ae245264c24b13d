apiVersion: v2
name: raft-namesrv
description: A replicated nameserver for Apache RocketMQ
type: application
version: 0.1.4
appVersion: "0.1.4"
kubeVersion: ">=1.27.0-0"
