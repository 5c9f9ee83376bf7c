{{- /*
Two Jobs that must pass before Helm changes any object. `helm rollback` and `helm upgrade --no-hooks` skip them.
Argo CD would also run them before the installation, but it never renders an upgrade.
*/ -}}
{{- if .Release.IsUpgrade -}}
{{- /* A service account that this upgrade creates does not exist yet. The checks then run under the namespace's. */ -}}
{{- $root := dict "Release" .Release "Values" .Values -}}
{{- if (.Values.serviceAccount | default dict).create -}}
{{- if not (lookup "v1" "ServiceAccount" .Release.Namespace (include "meshmq.serviceAccount" .)) -}}
{{- $_ := set $root "Values" (omit .Values "serviceAccount") -}}
{{- end -}}
{{- end -}}
{{- $resources := dict "limits" (dict "memory" "512Mi") "requests" (dict "cpu" "100m") -}}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" -}}
{{- $name := printf "%s-options" .Release.Name -}}
{{- $files := include "meshmq.nodeFiles" . | fromJson -}}
{{- /* A node may hold a claim or a disk for itself. So the Job gets an empty folder for all but these kinds of volumes. */ -}}
{{- $volumes := list -}}
{{- range $files.volumes -}}
{{- $isShared := pick . "configMap" "secret" "projected" "downwardAPI" "csi" "image" "hostPath" "nfs" -}}
{{- $volumes = append $volumes (empty $isShared | ternary (dict "name" .name "emptyDir" dict) .) -}}
{{- end -}}
{{- /* A Job whose pod cannot start ends by itself, before Helm's default timeout of five minutes. */ -}}
{{- $deadlineSeconds := 240 -}}
# Options that no node accepts must not get into the StatefulSet: while the update is halted, a pod that is deleted may
# come back with them.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{ include "meshmq.labels" (list . $name) }}
  annotations: {{ toJson $hook }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ $deadlineSeconds }}
  template:
    metadata:
      labels: {{ include "meshmq.labels" (list . $name) }}
      annotations: {{ toJson $files.annotations }}
    spec:
      restartPolicy: Never
      {{- include "meshmq.podFields" $root | nindent 6 }}
      containers:
        - name: meshmq
          {{- include "meshmq.image" . | nindent 10 }}
          args:
            {{- include "meshmq.nodeArgs" . | replace "$(POD_NAME)" (printf "%s-0" .Release.Name) | replace "$(MEMBERS)" (include "meshmq.members" .) | nindent 12 }}
            - --dry-run
          env:
            {{- include "meshmq.nodeEnv" . | nindent 12 }}
          resources: {{ toJson $resources }}
          volumeMounts: {{ toJson $files.mounts }}
      volumes: {{ toJson $volumes }}
---
{{- $name = printf "%s-quorum" .Release.Name }}
{{- /* The check concerns the cluster before the upgrade, which has fewer voters if the upgrade adds some. */}}
{{- $before := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" .Values.replicas }}
{{- $spare := lt (min $before .Values.replicas) 3 | ternary "--spare=0" "--spare=1" }}
# Kubernetes replaces the last pod whatever the state of the others, and whatever the disruption budget says. So one
# voter must be able to fail. With fewer than three, none can, so it is only required that all of them run.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{ include "meshmq.labels" (list . $name) }}
  annotations: {{ toJson $hook }}
spec:
  # The retries cover an election, and the 30 seconds in which DNS may have the old address of a restarted pod.
  backoffLimit: 2
  activeDeadlineSeconds: {{ $deadlineSeconds }}
  template:
    {{- include "meshmq.commandPod" (dict "root" $root "name" $name "args" (list "check" "quorum" $spare) "resources" $resources) | nindent 4 }}
{{- end }}
