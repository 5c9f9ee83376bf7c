{{/* The labels of an object, from the root context and the value of `app`. The user's labels cannot replace `app`. */}}
{{- define "meshmq.labels" -}}
{{- merge (dict "app" (last .)) ((first .).Values.labels | default dict) | toJson -}}
{{- end -}}

{{- define "meshmq.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $account.name | default (ternary .Release.Name "" ($account.create | default false)) -}}
{{- end -}}

{{- define "meshmq.image" -}}
image: {{ .Values.image.repository }}{{ with .Values.image.tag }}:{{ . }}{{ end }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{/* The fields that the nodes' pods and those of the Jobs share. */}}
{{- define "meshmq.podFields" -}}
terminationGracePeriodSeconds: 35
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with include "meshmq.serviceAccount" . }}
serviceAccountName: {{ . }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- end -}}

{{/*
A pod that runs one command of the CLI, with the first of the nodes' tokens. Its `app` differs from the nodes', so that
the Services send it no clients. `volume` is mounted under its name. The keys of `secretName` are further variables,
and files in /store.
*/}}
{{- define "meshmq.commandPod" -}}
{{- $values := .root.Values -}}
{{- $hasCa := and $values.tls.secretName $values.tls.hasCa -}}
metadata:
  labels: {{ include "meshmq.labels" (list .root .name) }}
spec:
  restartPolicy: Never
  {{- include "meshmq.podFields" .root | nindent 2 }}
  containers:
    - name: meshmq
      {{- include "meshmq.image" .root | nindent 6 }}
      command: [sh, -c, 'MESHMQ_TOKEN="${MESHMQ_TOKENS%%,*}" exec meshmq "$@"', sh]
      args: {{ toJson .args }}
      env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef: { fieldPath: metadata.namespace }
        - name: MESHMQ_SERVERS
          value: {{ regexReplaceAll "[^,=]+=" (include "meshmq.members" .root) "" }}
        - name: MESHMQ_TOKENS
          valueFrom:
            secretKeyRef: { name: {{ $values.secretName | default .root.Release.Name }}, key: tokens }
        {{- if $hasCa }}
        - { name: MESHMQ_TLS_CA, value: /tls/ca.crt }
        {{- end }}
        {{- range .env }}
        - {{ toJson . }}
        {{- end }}
      {{- with .secretName }}
      envFrom:
        - secretRef: { name: {{ . }} }
      {{- end }}
      resources: {{ toJson .resources }}
      volumeMounts:
        - { name: tmp, mountPath: /tmp }
        {{- with .volume }}
        - { name: {{ .name }}, mountPath: /{{ .name }} }
        {{- end }}
        {{- if .secretName }}
        - { name: store, mountPath: /store, readOnly: true }
        {{- end }}
        {{- if $hasCa }}
        - { name: tls, mountPath: /tls, readOnly: true }
        {{- end }}
  volumes:
    - { name: tmp, emptyDir: {} }
    {{- with .volume }}
    - {{ toJson . }}
    {{- end }}
    {{- with .secretName }}
    - { name: store, secret: { secretName: {{ . }} } }
    {{- end }}
    {{- if $hasCa }}
    # The nodes' private key stays out of this pod.
    - name: tls
      secret: { secretName: {{ $values.tls.secretName }}, items: [{ key: ca.crt, path: ca.crt }] }
    {{- end }}
{{- end -}}
