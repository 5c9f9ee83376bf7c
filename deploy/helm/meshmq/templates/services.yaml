{{- $name := .Release.Name -}}
# Names for the members: {{ $name }}-0.{{ $name }}-members and so on.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels: {{ merge (dict "component" "members") (include "meshmq.labels" (list . $name) | fromJson) | toJson }}
spec:
  clusterIP: None
  # Members must find each other before they are ready, because they bootstrap the cluster together.
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - name: meshmq
      port: 7101
---
# The load balancer for clients: any node that is ready. Clients outside of Kubernetes need the type LoadBalancer, and
# those of Kafka also --kafka-external.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "meshmq.labels" (list . $name) }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.externalTrafficPolicy }}
  {{- if eq $.Values.service.type "ClusterIP" }}
  {{- fail "service.externalTrafficPolicy needs the service.type NodePort or LoadBalancer" }}
  {{- end }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  selector: { app: {{ $name }} }
  ports:
    - name: meshmq
      port: 7101
    {{- range include "meshmq.adapterPorts" . | fromJsonArray }}
    - name: {{ .name }}
      port: {{ .port }}
    {{- end }}
