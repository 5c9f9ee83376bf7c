{{- $name := .Release.Name -}}
{{- $secret := .Values.secretName | default $name -}}
{{- $scheme := ternary "HTTPS" "HTTP" (ne .Values.tls.secretName "") -}}
{{- $ports := include "meshmq.adapterPorts" . | fromJsonArray -}}
{{- $volumes := .Values.extraVolumes | default list -}}
{{- $mounts := .Values.extraVolumeMounts | default list -}}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) -}}
{{- $cliEnv := dict -}}
{{- with .Values.tls.secretName -}}
{{- /* For `kubectl exec`: the image's default of ws://127.0.0.1 fits neither a TLS port nor the certificate. */ -}}
{{- $_ := set $cliEnv "MESHMQ_SERVERS" (printf "wss://$(POD_NAME).%s-members.$(POD_NAMESPACE).svc:7101" $name) -}}
{{- if $.Values.tls.hasCa -}}
{{- $_ := set $cliEnv "MESHMQ_TLS_CA" "/tls/ca.crt" -}}
{{- end -}}
{{- $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" . "defaultMode" 0440)) -}}
{{- $mounts = append $mounts (dict "name" "tls" "mountPath" "/tls" "readOnly" true) -}}
{{- end -}}
{{- with .Values.nodeOptions -}}
{{- $volumes = append $volumes (dict "name" "options" "configMap" (dict "name" (printf "%s-options" $name))) -}}
{{- $mounts = append $mounts (dict "name" "options" "mountPath" "/options" "readOnly" true) -}}
{{- /* A node reads its options only at its start, so a change must roll the pods. */ -}}
{{- $_ := set $annotations "checksum/options" (toJson . | sha256sum) -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "meshmq.labels" (list . $name) }}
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
      labels: {{ include "meshmq.labels" (list . $name) }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "meshmq.podFields" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # Both are preferences, so that the pods also start in a cluster without zones, or while a zone is down.
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: {{ $name }} }
        {{- end }}
      # The scheduler ignores both constraints for machines without a zone, so this keeps the pods apart there.
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (dict "app" $name)) }}
      {{- $apart := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
      affinity: {{- merge (deepCopy (.Values.affinity | default dict)) (dict "podAntiAffinity" $apart) | toYaml | nindent 8 }}
      containers:
        - name: meshmq
          {{- include "meshmq.image" . | nindent 10 }}
          args:
            - start
            - --id=$(POD_NAME)
            - --listen=0.0.0.0:7101
            - --data=/data
            {{- if .Values.nodeOptions }}
            - --config=/options/node.json
            {{- end }}
            - --cluster=$(MEMBERS)
            # A new pod joins by itself if the others have a cluster already.
            - --voter
            {{- range $ports }}
            - --{{ .name }}=0.0.0.0:{{ .port }}
            {{- end }}
            {{- if .Values.protocols.kafka.enabled }}
            # All nodes advertise the same address, so Kafka's clients see one broker.
            - --kafka-advertise={{ .Values.protocols.kafka.advertise | default (printf "%s.$(POD_NAMESPACE).svc:9092" $name) }}
            {{- end }}
            {{- with .Values.protocols.kafkaExternal }}
            {{- if .enabled }}
            {{- if not $.Values.protocols.kafka.enabled }}
            {{- fail "protocols.kafkaExternal needs protocols.kafka" }}
            {{- end }}
            - --kafka-external-advertise={{ required "protocols.kafkaExternal.advertise must be the host:port that external clients use" .advertise }}
            {{- end }}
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
            - name: MEMBERS
              valueFrom:
                configMapKeyRef: { name: {{ $name }}-members, key: cluster }
            # The heap follows from the memory limit below, less the room for buffers and Lua. Change both together.
            - name: NODE_OPTIONS
              value: --max-old-space-size={{ include "meshmq.oldSpaceMib" . }}
            - name: MESHMQ_SECRET
              valueFrom:
                secretKeyRef: { name: {{ $secret }}, key: secret }
            - name: MESHMQ_SECOND_SECRET
              valueFrom:
                secretKeyRef: { name: {{ $secret }}, key: second-secret, optional: true }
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
            {{- $_ := unset $cliEnv .name }}
            - {{ toJson . }}
            {{- end }}
            {{- range $variable, $value := $cliEnv }}
            - { name: {{ $variable }}, value: {{ quote $value }} }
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
          volumeMounts:
            - name: data
              mountPath: /data
            {{- range $mounts }}
            - {{ toJson . }}
            {{- end }}
      {{- with $volumes }}
      volumes: {{- toYaml . | nindent 8 }}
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
