{{- if .Values.networkPolicy.enabled }}
# The HTTP port shows routes and KV entries without a token, so only the RocketMQ port is open to everyone.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "raft-namesrv.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "raft-namesrv.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 9876 }]
    - ports: [{ port: 9976 }, { port: 10076 }]
      from:
        - podSelector:
            matchLabels:
              {{- include "raft-namesrv.labels" . | nindent 14 }}
    # The pods of the backup CronJob, if there is one.
    - ports: [{ port: 10076 }]
      from:
        - podSelector:
            matchLabels:
              {{- include "raft-namesrv.backupLabels" . | nindent 14 }}
    {{- with .Values.networkPolicy.httpFrom }}
    - ports: [{ port: 10076 }]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
