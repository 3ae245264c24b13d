# Three nodes tolerate one failure, five tolerate two. Read "Scale" in ../README.md before you lower it.
replicas: 3

image:
  repository: raft-namesrv
  # Empty: the chart's appVersion. Quote a tag such as "1.10", which YAML would read as 1.1.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# A Secret with the keys `peer-secret`, `http-token` and `http-token-hashes` (../README.md makes one).
# Empty: the chart draws one and keeps it over upgrades. Set it when a tool renders the
# chart without access to the cluster (helm template, Argo CD), since each rendering would draw another one.
existingSecret: ""

# A Secret with certificates and keys. It is mounted at /etc/tls, for settings such as `tls.server.certPath`.
tlsSecret: ""

# Keys of docs/settings.md, for example `orderMessageEnable: true`; also `log: debug` and `logFormat: json`.
settings: {}

storage:
  size: 8Gi
  # Empty: the default class.
  className: ""

# No CPU limit: a throttled leader misses its heartbeats.
resources:
  requests:
    cpu: 250m
    memory: 512Mi

# The pods' user and group. "" leaves them to a platform that assigns its own, such as OpenShift.
# Choose it at the first installation, because a node must own its data directory.
userId: 9876

# No two pods share a value of this node label. Empty: they may, as on a test cluster with one machine.
spreadOver: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# How long a pod must be ready before a rolling update takes the next one. Brokers reconnect within 30 seconds.
# Before Kubernetes 1.34 the readiness probe waits instead, so each time a pod becomes ready, it joins the service that much
# later. The names of the pods are not affected.
minReadySeconds: 30

clusterDomain: cluster.local

networkPolicy:
  enabled: true
  # Who may reach the HTTP port beside the pods themselves, as NetworkPolicy peers: Prometheus, for example.
  httpFrom: []

# A CronJob that stores backups on a volume of its own. See "Scheduled backups" in ../README.md.
backup:
  enabled: false
  schedule: "17 * * * *"
  keep: 48
  # Prometheus alerts when the last backup is older than this. Empty: the job does not enable the alert.
  alertAfter: 3h
  # A PersistentVolumeClaim of your own. Empty: the chart creates one, and keeps it when it is uninstalled.
  existingClaim: ""
  storage:
    size: 8Gi
    className: ""
  # The job loads the tables to verify them, so it needs about as much memory as they take on a node.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
