{{- $name := include "raft-namesrv.name" . -}}
{{- $hasMinReady := semverCompare ">=1.34-0" .Capabilities.KubeVersion.Version -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "raft-namesrv.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No pod becomes ready alone, so all start together. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  {{- if $hasMinReady }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "raft-namesrv.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "raft-namesrv.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # The variables of a service named raft-namesrv would look like settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        {{- with include "raft-namesrv.userId" . }}
        runAsUser: {{ . }}
        runAsGroup: {{ . }}
        fsGroup: {{ . }}
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- with .Values.spreadOver }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ . }}
              labelSelector:
                matchLabels:
                  {{- include "raft-namesrv.labels" $ | nindent 18 }}
      {{- end }}
      containers:
        - name: raft-namesrv
          image: {{ include "raft-namesrv.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve]
          # Commands such as `backup FILE` write here.
          workingDir: /var/lib/raft-namesrv
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: DOMAIN
              value: {{ $name }}-nodes.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
            - name: RAFT_NAMESRV_POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # One entry per replica. The list stays as it is when a pod takes a new id.
            - name: RAFT_NAMESRV_MEMBERS
              value: {{ range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ add1 $i }}={{ $name }}-{{ $i }}.$(DOMAIN):9976{{ end }}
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
            {{- range $key, $value := .Values.settings }}
            - name: RAFT_NAMESRV_{{ regexReplaceAll "([A-Z])" $key "_${1}" | replace "." "_" | upper }}
              {{- /* Helm reads a bare off as false. */}}
              {{- if and (eq $key "aclMode") (kindIs "bool" $value) }}{{ $value = "off" }}{{ end }}
              {{- /* Helm would print a large number as 1e+06. */}}
              value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
            {{- end }}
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
            {{- if not $hasMinReady }}
            # The wait between the pods of an update. Kubernetes before 1.34 ignores minReadySeconds with Parallel.
            successThreshold: {{ add1 (div (add1 .Values.minReadySeconds) 2) }}
            {{- end }}
          lifecycle:
            preStop:
              exec:
                # With HTTPS: no certificate names this address, and the request stays in the pod.
                command: [raft-namesrv, drain, --http, "127.0.0.1:10076", --insecure-skip-tls-verify]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raft-namesrv }
            - { name: secret, mountPath: /etc/raft-namesrv, readOnly: true }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /etc/tls, readOnly: true }
            {{- end }}
      volumes:
        - name: secret
          secret:
            secretName: {{ .Values.existingSecret | default $name }}
            defaultMode: 0440
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
