{{/* With `helm upgrade --reuse-values`, a value that an earlier chart lacked is missing. So the templates give such values defaults. */}}

{{/* The ports of the enabled protocols, as a list of `name` and `port`. */}}
{{- define "meshmq.adapterPorts" -}}
{{- $ports := list -}}
{{- range $name, $port := dict "amqp" 5672 "kafka" 9092 "kafkaExternal" 19092 "redis" 6379 "redisSentinel" 26379 "sqs" 9324 -}}
{{- if (get $.Values.protocols $name | default dict).enabled -}}
{{- $ports = append $ports (dict "name" (kebabcase $name) "port" $port) -}}
{{- end -}}
{{- end -}}
{{- toJson $ports -}}
{{- end -}}

{{/*
The value of --cluster. With TLS the host names include the namespace, because a wildcard in a certificate needs two
further labels.
*/}}
{{- define "meshmq.members" -}}
{{- $name := .Release.Name -}}
{{- $format := ternary "%s=wss://%s.%s-members.$(POD_NAMESPACE).svc:7101" "%s=ws://%s.%s-members:7101" (ne .Values.tls.secretName "") -}}
{{- $members := list -}}
{{- range until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" $name . -}}
{{- $members = append $members (printf $format $pod $pod $name) -}}
{{- end -}}
{{- join "," $members -}}
{{- end -}}

{{/* Converts a size such as 1.5Gi to whole MiB. The schema of the values allows no other units. */}}
{{- define "meshmq.mib" -}}
{{- $bytes := get (dict "Mi" 1048576 "Gi" 1073741824 "M" 1000000 "G" 1000000000) (regexFind "[A-Za-z]+" .) -}}
{{- divf (mulf (regexFind "[0-9.]+" .) $bytes) 1048576 | floor | int -}}
{{- end -}}

{{/*
The value of --max-old-space-size, in MiB. A node counts it as its heap. The memory limit must hold the buffers, the heap,
V8's young generation of up to 96 MiB, and the memory of a long Lua script, which is a fifth of the heap, at least 64 MiB
and at most 1 GiB.
*/}}
{{- define "meshmq.oldSpaceMib" -}}
{{- $buffers := include "meshmq.mib" .Values.bufferMemory -}}
{{- $room := sub (include "meshmq.mib" .Values.resources.limits.memory) $buffers -}}
{{- if lt $room 384 -}}
{{- fail (printf "resources.limits.memory must be at least %dMi, which is 384Mi more than bufferMemory" (add $buffers 384)) -}}
{{- end -}}
{{- $room = sub $room 96 -}}
{{- min (sub $room 64) (max (div (mul $room 5) 6) (sub $room 1024)) -}}
{{- end -}}
