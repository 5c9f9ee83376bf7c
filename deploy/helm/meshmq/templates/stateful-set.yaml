{{- $name := .Release.Name -}}
{{- $scheme := ternary "HTTPS" "HTTP" (ne .Values.tls.secretName "") -}}
{{- $files := include "meshmq.nodeFiles" . | fromJson -}}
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
  # Without this line Kubernetes adds `partition: 0`, and replaces every old pod that is deleted during an update with a
  # new one, even while the first new pod fails to start.
  updateStrategy: { type: RollingUpdate }
  # A new pod has a new address, and the cluster's DNS may give the old one for 30 seconds. Two pods that were replaced
  # within that time cannot find each other, so they have no quorum when the third one stops.
  minReadySeconds: 30
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: {{ include "meshmq.labels" (list . $name) }}
      {{- with merge $files.annotations (.Values.podAnnotations | default dict) }}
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
            {{- include "meshmq.nodeArgs" . | nindent 12 }}
          env:
            {{- include "meshmq.nodeEnv" . | nindent 12 }}
          ports:
            - name: meshmq
              containerPort: 7101
            {{- range include "meshmq.adapterPorts" . | fromJsonArray }}
            - name: {{ .name }}
              containerPort: {{ .port }}
            {{- end }}
          # A Service still sends new connections to a pod for a moment after its deletion. The grace period leaves the
          # node 30 seconds after this.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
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
            {{- range $files.mounts }}
            - {{ toJson . }}
            {{- end }}
      {{- with $files.volumes }}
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
