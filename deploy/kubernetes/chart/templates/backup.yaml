{{- /* An upgrade with --reuse-values from a chart without backups has none of their values. */}}
{{- if (.Values.backup).enabled }}
{{- $name := include "raft-namesrv.name" . }}
{{- $backupName := include "raft-namesrv.backupName" . }}
{{- $schedule := required "backup.schedule is not set; upgrade with --reset-then-reuse-values" .Values.backup.schedule }}
{{- if not .Values.backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $backupName }}
  labels:
    {{- include "raft-namesrv.backupLabels" . | nindent 4 }}
  annotations:
    # The backups must outlive the release.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storage.className }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backup.storage.size }}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $backupName }}
  labels:
    {{- include "raft-namesrv.backupLabels" . | nindent 4 }}
spec:
  schedule: {{ quote $schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A run that hangs would block all later ones.
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels:
            {{- include "raft-namesrv.backupLabels" . | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            {{- with include "raft-namesrv.userId" . }}
            runAsUser: {{ . }}
            runAsGroup: {{ . }}
            fsGroup: {{ . }}
            {{- end }}
            # Otherwise each mount would make the backups readable by the group.
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
          {{- if $value }}
          {{ $key }}: {{ toJson $value }}
          {{- end }}
          {{- end }}
          containers:
            - name: backup
              image: {{ include "raft-namesrv.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - backup
                - --dir=/var/lib/raft-namesrv/backups
                - --keep={{ int .Values.backup.keep }}
                {{- with .Values.backup.alertAfter }}
                - --alert-after={{ . }}
                {{- end }}
                - --http={{ range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.$(DOMAIN):10076{{ end }}
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - name: DOMAIN
                  value: {{ $name }}-nodes.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
                - name: RAFT_NAMESRV_TOKEN_FILE
                  value: /etc/raft-namesrv/http-token
                {{- range $key, $value := pick .Values.settings "https" "cacert" "insecureSkipTlsVerify" "cert" "certKey" }}
                - name: RAFT_NAMESRV_{{ snakecase $key | upper }}
                  value: {{ quote $value }}
                {{- end }}
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                {{- toYaml .Values.backup.resources | nindent 16 }}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /var/lib/raft-namesrv }
                - { name: token, mountPath: /etc/raft-namesrv, readOnly: true }
                {{- if .Values.tlsSecret }}
                - { name: tls, mountPath: /etc/tls, readOnly: true }
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ .Values.backup.existingClaim | default $backupName }} }
            # The token alone, without the peer secret.
            - name: token
              secret:
                secretName: {{ .Values.existingSecret | default $name }}
                items: [{ key: http-token, path: http-token }]
                defaultMode: 0440
            {{- with .Values.tlsSecret }}
            - name: tls
              secret: { secretName: {{ . }}, defaultMode: 0440 }
            {{- end }}
{{- end }}
