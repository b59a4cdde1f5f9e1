{{/* Name of all objects. Kubernetes appends to it, and allows 63 characters in all. */}}
{{- define "darter.name" -}}
{{- $chart := .Values.nameOverride | default "darter" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name)) | trunc 46 | trimSuffix "-" }}
{{- end }}

{{- define "darter.labels" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "darter" }}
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

{{/* A size in bytes. Kubernetes stores 1.5Gi as 1536Mi, and 1.2Gi in thousandths of a byte, so the texts of sizes can't be compared. */}}
{{- define "darter.bytes" -}}
{{- $decimal := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- $binary := dict "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- $number := regexFind "^[0-9.]+([eE][-+]?[0-9]+)?" (toString .) }}
{{- get (merge $decimal $binary) (trimPrefix $number (toString .)) | mulf $number | ceil | int64 }}
{{- end }}

{{/* What to type before an upgrade to a larger persistence.size. */}}
{{- define "darter.growthSteps" -}}
{{- $kubectl := printf "kubectl -n %s" .Release.Namespace -}}
Run these commands, which leave the pods running, and then repeat the upgrade:

    {{ $kubectl }} patch $({{ $kubectl }} get pvc -o name -l app.kubernetes.io/instance={{ .Release.Name }},app.kubernetes.io/name={{ .Values.nameOverride | default "darter" }},app.kubernetes.io/component=server) \
        -p '{"spec": {"resources": {"requests": {"storage": "{{ .Values.persistence.size }}"}}}}' &&
        {{ $kubectl }} delete statefulset {{ include "darter.name" . }} --cascade=orphan

See "Larger volumes" in docs/reference/kubernetes.md
{{- end }}

{{/* Name of the Secret with the password; empty without one. With --reuse-values, values that are newer than the release are missing. */}}
{{- define "darter.secret" -}}
{{ if dig "enabled" true .Values.auth }}{{ .Values.auth.existingSecret | default (include "darter.name" .) }}{{ end }}
{{- end }}

{{/* Its data. A random password is kept in the values, so that all templates get the same. */}}
{{- define "darter.passwords" -}}
{{- $auth := .Values.auth }}
{{- $data := lookup "v1" "Secret" .Release.Namespace (include "darter.secret" .) | dig "data" dict }}
{{- if not $auth.existingSecret }}
  {{- $_ := set $auth "password" (coalesce $auth.password (get $data "password" | b64dec) (randAlphaNum 32)) }}
  {{- $data = dict "password" (b64enc $auth.password) "second-password" ($auth.secondPassword | default "" | b64enc) }}
{{- end }}
{{- pick $data "password" "second-password" | toYaml }}
{{- end }}

{{/* Changes with the passwords, users and `config`, so that the pods restart. It is public, so scrypt makes guessing them slow. */}}
{{- define "darter.accessDigest" -}}
{{- $all := list .Values.config }}
{{- if include "darter.secret" . }}{{ $all = include "darter.passwords" . | append $all }}{{ end }}
{{- with (.Values.acl).existingSecret }}{{ $all = lookup "v1" "Secret" $.Release.Namespace . | dig "data" dict | append $all }}{{ end }}
{{- derivePassword 1 "maximum" (toJson $all) (print .Release.Namespace "/" .Release.Name) "darter" | sha256sum | trunc 8 }}
{{- end }}

{{/* The volumes of all pods. Takes `root`, and `optional` for a pod that may precede the Secret. */}}
{{- define "darter.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- with include "darter.secret" .root }}
- {name: auth, secret: {secretName: {{ quote . }}, optional: {{ $.optional }}}}
{{- end }}
{{- with .root.Values.tls.existingSecret }}
- {name: tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- end }}

{{- define "darter.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if include "darter.secret" . }}
- {name: auth, mountPath: /auth, readOnly: true}
{{- end }}
{{- if .Values.tls.existingSecret }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- end }}

{{/* Fields that the pods of the servers and of the Jobs share. */}}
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
{{- /* Helm reads the numbers of a file as floats, and would print 20261229 with an exponent. */ -}}
image: "{{ .Values.image.repository }}:{{ ternary (int64 .Values.image.tag) .Values.image.tag (kindIs "float64" .Values.image.tag) }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: NAME, value: {{ include "darter.name" . }}}
  - {name: ARCHITECTURE, value: {{ .Values.architecture }}}
  {{- if eq .Values.architecture "sentinel" }}
  - {name: GROUP, value: {{ quote .Values.sentinel.group }}}
  {{- else if eq .Values.architecture "cluster" }}
  - {name: SHARD_SIZE, value: "{{ add1 .Values.cluster.replicasPerShard }}"}
  {{- end }}
  {{- if .Values.tls.requireClientCertificate }}
  - {name: NEEDS_CERTIFICATE, value: "yes"}
  {{- end }}
  - name: NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
  - name: DOMAIN
    value: {{ include "darter.name" . }}-pods.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}
