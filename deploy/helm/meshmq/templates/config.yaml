{{- $name := .Release.Name -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- if $account.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "meshmq.serviceAccount" . }}
  labels: {{ include "meshmq.labels" (list . $name) }}
  {{- with $account.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
---
# A pod reads this list when it starts. It is not in the pods' template, so that a change of `replicas` restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels: {{ include "meshmq.labels" (list . $name) }}
data:
  cluster: {{ include "meshmq.members" . | replace "$(POD_NAMESPACE)" .Release.Namespace }}
