# One name per pod. The nodes must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raft-namesrv.name" . }}-nodes
  labels:
    {{- include "raft-namesrv.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "raft-namesrv.labels" . | nindent 4 }}
  ports:
    - { name: rocketmq, port: 9876 }
    - { name: peers, port: 9976 }
    - { name: http, port: 10076 }
---
# One address that leads to any ready pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "raft-namesrv.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "raft-namesrv.labels" . | nindent 4 }}
  ports:
    - { name: rocketmq, port: 9876 }
