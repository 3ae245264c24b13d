# Written by `make manifests`. README.md says how to use it.
---
# Source: raft-namesrv/templates/network-policy.yaml
# The HTTP port shows routes and KV entries without a token, so only the RocketMQ port is open to everyone.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raft-namesrv
  labels:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: raft-namesrv
      app.kubernetes.io/instance: "raft-namesrv"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 9876 }]
    - ports: [{ port: 9976 }, { port: 10076 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: raft-namesrv
              app.kubernetes.io/instance: "raft-namesrv"
    # The pods of the backup CronJob, if there is one.
    - ports: [{ port: 10076 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: raft-namesrv-backup
              app.kubernetes.io/instance: raft-namesrv-backup
---
# Source: raft-namesrv/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raft-namesrv
  labels:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raft-namesrv
      app.kubernetes.io/instance: "raft-namesrv"
---
# Source: raft-namesrv/templates/services.yaml
# One name per pod. The nodes must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: raft-namesrv-nodes
  labels:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
  ports:
    - { name: rocketmq, port: 9876 }
    - { name: peers, port: 9976 }
    - { name: http, port: 10076 }
---
# Source: raft-namesrv/templates/services.yaml
# One address that leads to any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: raft-namesrv
  labels:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
spec:
  selector:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
  ports:
    - { name: rocketmq, port: 9876 }
---
# Source: raft-namesrv/templates/stateful-set.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raft-namesrv
  labels:
    app.kubernetes.io/name: raft-namesrv
    app.kubernetes.io/instance: "raft-namesrv"
spec:
  replicas: 3
  serviceName: raft-namesrv-nodes
  # No pod becomes ready alone, so all start together. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: raft-namesrv
      app.kubernetes.io/instance: "raft-namesrv"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raft-namesrv
        app.kubernetes.io/instance: "raft-namesrv"
    spec:
      automountServiceAccountToken: false
      # The variables of a service named raft-namesrv would look like settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 9876
        runAsGroup: 9876
        fsGroup: 9876
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: raft-namesrv
                  app.kubernetes.io/instance: "raft-namesrv"
      containers:
        - name: raft-namesrv
          image: raft-namesrv:0.4.0
          imagePullPolicy: IfNotPresent
          args: [serve]
          # Commands such as `backup FILE` write here.
          workingDir: /var/lib/raft-namesrv
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: DOMAIN
              value: raft-namesrv-nodes.$(NAMESPACE).svc.cluster.local
            - name: RAFT_NAMESRV_POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # One entry per replica. The list stays as it is when a pod takes a new id.
            - name: RAFT_NAMESRV_MEMBERS
              value: 1=raft-namesrv-0.$(DOMAIN):9976,2=raft-namesrv-1.$(DOMAIN):9976,3=raft-namesrv-2.$(DOMAIN):9976
            - name: RAFT_NAMESRV_ADVERTISE_ADDRESS
              value: $(RAFT_NAMESRV_POD_NAME).$(DOMAIN):9876
            - name: RAFT_NAMESRV_ADVERTISE_HTTP_ADDRESS
              value: $(RAFT_NAMESRV_POD_NAME).$(DOMAIN):10076
            # The top of a volume belongs to root, and a node must own its directory.
            - name: RAFT_NAMESRV_DATA
              value: /var/lib/raft-namesrv/data
            - name: RAFT_NAMESRV_PEER_SECRET_FILE
              value: /etc/raft-namesrv/peer-secret
            - name: RAFT_NAMESRV_HTTP_LISTEN
              value: 0.0.0.0:10076
            - name: RAFT_NAMESRV_HTTP_TOKEN_FILE
              value: /etc/raft-namesrv/http-token-hashes
            - name: RAFT_NAMESRV_TOKEN_FILE
              value: /etc/raft-namesrv/http-token
          ports:
            - { name: rocketmq, containerPort: 9876 }
            - { name: peers, containerPort: 9976 }
            - { name: http, containerPort: 10076 }
          # Neither of these two depends on a majority: a restart would not bring one back.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            # The wait between the pods of an update. Kubernetes before 1.34 ignores minReadySeconds with Parallel.
            successThreshold: 16
          lifecycle:
            preStop:
              exec:
                # With HTTPS: no certificate names this address, and the request stays in the pod.
                command: [raft-namesrv, drain, --http, "127.0.0.1:10076", --insecure-skip-tls-verify]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raft-namesrv }
            - { name: secret, mountPath: /etc/raft-namesrv, readOnly: true }
      volumes:
        - name: secret
          secret:
            secretName: raft-namesrv
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
