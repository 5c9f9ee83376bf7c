{{- $name := .Release.Name -}}
{{- $secret := .Values.secretName | default $name -}}
{{- $scheme := ternary "HTTPS" "HTTP" (ne .Values.tls.secretName "") -}}
{{- $ports := include "meshmq.adapterPorts" . | fromJsonArray -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.replicas }}
  # No node is ready before all of them have bootstrapped the cluster, so they have to start together. Updates still go
  # one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: { app: {{ $name }} }
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: {{ $name }} }
      {{- range $field := list "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      containers:
        - name: meshmq
          image: {{ .Values.image.repository }}{{ with .Values.image.tag }}:{{ . }}{{ end }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            - start
            - --id=$(POD_NAME)
            - --listen=0.0.0.0:7101
            - --data=/data
            - --cluster={{ include "meshmq.members" . }}
            {{- range $ports }}
            - --{{ .name }}=0.0.0.0:{{ .port }}
            {{- end }}
            {{- if .Values.protocols.kafka.enabled }}
            # All nodes advertise the same address, so Kafka's clients see one broker.
            - --kafka-advertise={{ .Values.protocols.kafka.advertise | default (printf "%s.$(POD_NAMESPACE).svc:9092" $name) }}
            {{- end }}
            {{- if .Values.protocols.redisSentinel.enabled }}
            {{- if not .Values.protocols.redis.enabled }}
            {{- fail "protocols.redisSentinel needs protocols.redis" }}
            {{- end }}
            - --redis-advertise=$(POD_NAME).{{ $name }}-members.$(POD_NAMESPACE).svc:6379
            - --redis-sentinel-advertise=$(POD_NAME).{{ $name }}-members.$(POD_NAMESPACE).svc:26379
            - {{ join "," .Values.protocols.redisSentinel.masters | printf "--redis-sentinel-masters=%s" | quote }}
            {{- end }}
            {{- if .Values.tls.secretName }}
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            {{- if .Values.tls.hasCa }}
            - --tls-ca=/tls/ca.crt
            {{- end }}
            {{- end }}
            - --json
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # The heap follows from the memory limit below, less the room for buffers and Lua. Change both together.
            - name: NODE_OPTIONS
              value: --max-old-space-size={{ include "meshmq.oldSpaceMib" . }}
            - name: MESHMQ_SECRET
              valueFrom:
                secretKeyRef: { name: {{ $secret }}, key: secret }
            - name: MESHMQ_TOKENS
              valueFrom:
                secretKeyRef: { name: {{ $secret }}, key: tokens }
            - name: MESHMQ_ACCESS_KEY_SECRET
              valueFrom:
                secretKeyRef: { name: {{ $secret }}, key: access-key-secret, optional: true }
            {{- range .Values.extraEnv }}
            {{- if eq .name "NODE_OPTIONS" }}
            {{- fail "extraEnv must not set NODE_OPTIONS, which sizes the heap: set resources.limits.memory instead" }}
            {{- end }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - name: meshmq
              containerPort: 7101
            {{- range $ports }}
            - name: {{ .name }}
              containerPort: {{ .port }}
            {{- end }}
          # A node reads its data before it listens.
          startupProbe:
            httpGet: { path: /livez, port: meshmq, scheme: {{ $scheme }} }
            periodSeconds: 5
            failureThreshold: 120
          # A long Redis script blocks every node for up to about a minute, so both probes wait 90 seconds for a silent
          # node. A node that answers 503 or refuses the connection fails them sooner.
          livenessProbe:
            httpGet: { path: /healthz, port: meshmq, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: meshmq, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 30
            failureThreshold: 3
          resources:
            {{- $defaults := dict "requests" (dict "memory" .Values.resources.limits.memory) }}
            {{- merge (deepCopy .Values.resources) $defaults | toYaml | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - name: data
              mountPath: /data
      {{- with .Values.tls.secretName }}
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret: { secretName: {{ . }}, defaultMode: 0440 }
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
