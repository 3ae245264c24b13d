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

{{/*
YAML turns the unquoted tags 0123456 and 1.10 into the floats 42798 and 1.1, and their text is lost.
An int64 comes from --set, which keeps such tags as strings.
*/}}
{{- define "raft-namesrv.image" -}}
{{- $tag := kindIs "invalid" .Values.image.tag | ternary "" .Values.image.tag -}}
{{- if not (has (kindOf $tag) (list "string" "int64")) -}}
{{- fail (printf "image.tag was read as %s, which may not be what you wrote; put the tag in quotes, or use --set-string" (toJson $tag)) -}}
{{- end -}}
{{ .Values.image.repository }}:{{ toString $tag | default .Chart.AppVersion }}
{{- end }}
