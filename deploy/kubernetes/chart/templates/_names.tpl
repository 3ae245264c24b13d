{{/* Kubernetes appends 11 characters to a StatefulSet's name in a label, which may have 63. */}}
{{- define "raft-namesrv.name" -}}
{{- contains "namesrv" .Release.Name | ternary .Release.Name (printf "%s-namesrv" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "raft-namesrv.labels" -}}
app.kubernetes.io/name: raft-namesrv
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "raft-namesrv.metadata" -}}
name: {{ include "raft-namesrv.name" . }}
labels:
  {{- include "raft-namesrv.labels" . | nindent 2 }}
{{- end -}}

{{/* A CronJob's name may have 52 characters. */}}
{{- define "raft-namesrv.backupName" -}}
{{- include "raft-namesrv.name" . | trunc 45 | trimSuffix "-" }}-backup
{{- end -}}

{{/* Both differ from the nodes' labels, so that no service, disruption budget or selector for nodes matches a backup's pod. */}}
{{- define "raft-namesrv.backupLabels" -}}
app.kubernetes.io/name: raft-namesrv-backup
app.kubernetes.io/instance: {{ include "raft-namesrv.name" . }}-backup
{{- end -}}

{{/* YAML reads a tag of digits as a float, which Helm would print with an exponent. --set gives an int64, which may be 0. */}}
{{- define "raft-namesrv.image" -}}
{{- $tag := .Values.image.tag -}}
{{- $tag = kindIs "int64" $tag | ternary (toString $tag) $tag | default .Chart.AppVersion -}}
{{ .Values.image.repository }}:{{ kindIs "string" $tag | ternary $tag (toJson $tag) }}
{{- end }}

{{/* An upgrade with --reuse-values from a chart without this value lacks it. */}}
{{- define "raft-namesrv.userId" -}}
{{- with hasKey .Values "userId" | ternary .Values.userId 9876 }}{{ int64 . }}{{ end -}}
{{- end }}
