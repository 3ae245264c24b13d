{{- if not .Values.existingSecret }}
{{- $present := lookup "v1" "Secret" .Release.Namespace (include "raft-namesrv.name" .) }}
{{- $token := dig "data" "http-token" (randAlphaNum 48 | b64enc) $present }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "raft-namesrv.metadata" . | nindent 2 }}
data:
  peer-secret: {{ dig "data" "peer-secret" (randAlphaNum 48 | b64enc) $present | quote }}
  # A pod that has lost its volume asks the leader with this token, and so do commands that run in a pod.
  http-token: {{ $token | quote }}
  http-token-hashes: {{ dig "data" "http-token-hashes" (b64dec $token | sha256sum | printf "%s pods\n" | b64enc) $present | quote }}
{{- end }}
