# Takes each branch of the templates that the defaults leave out.
replicas: 5
imagePullSecrets: [{ name: registry }]
settings: { stateBytesMax: 4294967296, orderMessageEnable: true, adoptFrom: "a:9876;b:9876", https: true, cacert: /etc/tls/ca.pem }
userId: 1000660000
tlsSecret: certificates
storage: { className: fast }
nodeSelector: { disk: ssd }
tolerations: [{ key: dedicated, operator: Exists }]
priorityClassName: important
podAnnotations: { prometheus.io/port: "10076" }
networkPolicy:
  httpFrom: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
backup: { enabled: true, storage: { className: remote } }
