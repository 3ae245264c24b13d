# Written by `make manifests`. README.md says how to use it.
---
# Source: raft-namesrv/templates/backup.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raft-namesrv-backup
  labels:
    app.kubernetes.io/name: raft-namesrv-backup
    app.kubernetes.io/instance: raft-namesrv-backup
  annotations:
    # The backups must outlive the release.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 8Gi
---
# Source: raft-namesrv/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: raft-namesrv-backup
  labels:
    app.kubernetes.io/name: raft-namesrv-backup
    app.kubernetes.io/instance: raft-namesrv-backup
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A run that hangs would block all later ones.
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels:
            app.kubernetes.io/name: raft-namesrv-backup
            app.kubernetes.io/instance: raft-namesrv-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 9876
            runAsGroup: 9876
            fsGroup: 9876
            # Otherwise each mount would make the backups readable by the group.
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: raft-namesrv:0.4.0
              imagePullPolicy: IfNotPresent
              args:
                - backup
                - --dir=/var/lib/raft-namesrv/backups
                - --keep=48
                - --alert-after=3h
                - --http=raft-namesrv-0.$(DOMAIN):10076,raft-namesrv-1.$(DOMAIN):10076,raft-namesrv-2.$(DOMAIN):10076
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - name: DOMAIN
                  value: raft-namesrv-nodes.$(NAMESPACE).svc.cluster.local
                - name: RAFT_NAMESRV_TOKEN_FILE
                  value: /etc/raft-namesrv/http-token
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                requests:
                  cpu: 100m
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /var/lib/raft-namesrv }
                - { name: token, mountPath: /etc/raft-namesrv, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: raft-namesrv-backup }
            # The token alone, without the peer secret.
            - name: token
              secret:
                secretName: raft-namesrv
                items: [{ key: http-token, path: http-token }]
                defaultMode: 0440
