{{/* Name of all objects. Kubernetes appends to it, and allows 63 characters in all. */}}
{{- define "darter.name" -}}
{{ ternary .Release.Name (printf "%s-darter" .Release.Name) (contains "darter" .Release.Name) | trunc 46 | trimSuffix "-" }}
{{- end }}

{{- define "darter.labels" -}}
app.kubernetes.io/name: darter
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "darter.selector" -}}
{{ include "darter.labels" . }}
app.kubernetes.io/component: server
{{- end }}

{{- define "darter.pods" -}}
{{- $nodes := mul .Values.cluster.shards (add1 .Values.cluster.replicasPerShard) -}}
{{ get (dict "single" 1 "sentinel" .Values.sentinel.pods "cluster" $nodes) .Values.architecture }}
{{- end }}

{{/* The values on which the meaning of a pod's volume depends. */}}
{{- define "darter.layout" -}}
{{ .Values.architecture }}
{{- if eq .Values.architecture "cluster" }} with replicasPerShard {{ .Values.cluster.replicasPerShard }}{{ end }}
{{- if eq .Values.architecture "sentinel" }} with group {{ .Values.sentinel.group }}{{ end }}
{{- end }}

{{/* Fields that the pods of the servers and of the Job share. */}}
{{- define "darter.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := set (pick .Values "nodeSelector" "tolerations" "priorityClassName") "imagePullSecrets" .Values.image.pullSecrets }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fields that their containers share. Further variables may follow. */}}
{{- define "darter.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - name: REDISCLI_AUTH
    valueFrom: {secretKeyRef: {name: {{ .Values.auth.existingSecret | default (include "darter.name" .) | quote }}, key: password}}
  - name: NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
  - name: DOMAIN
    value: {{ include "darter.name" . }}-pods.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}
