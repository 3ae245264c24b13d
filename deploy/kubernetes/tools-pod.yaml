# Holds the volume of a stopped node for `recover`, `restore` or `verify`, or the volume with the backups.
# Set the image and the claim; README.md has the steps.
apiVersion: v1
kind: Pod
metadata:
  name: raft-namesrv-tools
spec:
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 9876
    fsGroup: 9876
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: tools
      image: raft-namesrv
      imagePullPolicy: IfNotPresent
      command: [sleep, infinity]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      volumeMounts: [{ name: data, mountPath: /var/lib/raft-namesrv }]
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-raft-namesrv-0 }
