apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "raft-namesrv.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "raft-namesrv.labels" . | nindent 6 }}
