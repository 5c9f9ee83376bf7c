{{/* What a node starts with. The nodes' pods and the one that checks their options before an upgrade share it. */}}

{{- define "meshmq.nodeArgs" -}}
{{- $name := .Release.Name -}}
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
{{- range include "meshmq.adapterPorts" . | fromJsonArray }}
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
{{- end -}}

{{- define "meshmq.nodeEnv" -}}
{{- $secret := .Values.secretName | default .Release.Name -}}
{{- $cliEnv := dict -}}
{{- if .Values.tls.secretName -}}
{{- /* For `kubectl exec`: the image's default of ws://127.0.0.1 fits neither a TLS port nor the certificate. */ -}}
{{- $_ := set $cliEnv "MESHMQ_SERVERS" (printf "wss://$(POD_NAME).%s-members.$(POD_NAMESPACE).svc:7101" .Release.Name) -}}
{{- if .Values.tls.hasCa -}}
{{- $_ := set $cliEnv "MESHMQ_TLS_CA" "/tls/ca.crt" -}}
{{- end -}}
{{- end -}}
- name: POD_NAME
  valueFrom:
    fieldRef: { fieldPath: metadata.name }
- name: POD_NAMESPACE
  valueFrom:
    fieldRef: { fieldPath: metadata.namespace }
- name: MEMBERS
  valueFrom:
    configMapKeyRef: { name: {{ .Release.Name }}-members, key: cluster }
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
{{- end -}}

{{/*
A node's files, as a map of `volumes`, `mounts` and `annotations`. The options are an annotation, so they belong to the
pod's revision: a change rolls the pods, and an old pod that restarts during the update keeps its own.
*/}}
{{- define "meshmq.nodeFiles" -}}
{{- $volumes := .Values.extraVolumes | default list -}}
{{- $mounts := .Values.extraVolumeMounts | default list -}}
{{- $annotations := dict -}}
{{- with .Values.tls.secretName -}}
{{- $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" . "defaultMode" 0440)) -}}
{{- $mounts = append $mounts (dict "name" "tls" "mountPath" "/tls" "readOnly" true) -}}
{{- end -}}
{{- with .Values.nodeOptions -}}
{{- $_ := set $annotations "meshmq/options" (toJson .) -}}
{{- $file := dict "path" "node.json" "fieldRef" (dict "fieldPath" "metadata.annotations['meshmq/options']") -}}
{{- $volumes = append $volumes (dict "name" "options" "downwardAPI" (dict "items" (list $file))) -}}
{{- $mounts = append $mounts (dict "name" "options" "mountPath" "/options" "readOnly" true) -}}
{{- end -}}
{{- dict "volumes" $volumes "mounts" $mounts "annotations" $annotations | toJson -}}
{{- end -}}
