{{- if not .Values.existingSecret }}
{{- $present := lookup "v1" "Secret" .Release.Namespace (include "raft-namesrv.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "raft-namesrv.metadata" . | nindent 2 }}
data:
  peer-secret: {{ dig "data" "peer-secret" (randAlphaNum 48 | b64enc) $present | quote }}
{{- end }}
