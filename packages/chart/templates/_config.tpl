{{/* Takes the values of `tls`, and a port. */}}
{{- define "darter.listen" -}}
{{- if .tls.existingSecret -}}
port 0
tls-port {{ .port }}
tls-cert-file /tls/tls.crt
tls-key-file /tls/tls.key
tls-auth-clients {{ ternary "yes" "no" .tls.requireClientCertificate }}
tls-auto-reload-interval 10
{{- else -}}
port {{ .port }}
{{- end }}
{{- end }}

{{- define "darter.serverConf" -}}
{{ include "darter.listen" (dict "tls" .Values.tls "port" 6379) }}
http-port 9121
dir /data
save ""
appendonly {{ ternary "yes" "no" .Values.persistence.enabled }}
maxmemory {{ with .Values.maxmemory }}{{ . }}{{ else }}{{ include "darter.dataPercent" . }}%{{ end }}
shutdown-timeout {{ div .Values.terminationGracePeriodSeconds 2 }}
{{- if ne .Values.architecture "single" }}
shutdown-on-sigterm failover
repl-diskless-sync-delay 0
{{- if not .Values.maxmemory }}
{{- $stream := include "darter.streamMiB" . }}
client-output-buffer-limit replica {{ $stream }}mb {{ div $stream 4 }}mb 60
{{- end }}
{{- end }}
{{- if eq .Values.architecture "sentinel" }}
with-sentinel /etc/darter/sentinel.conf
# A replica waits this long at an outdated address before it resolves the name of its primary again.
repl-timeout 20
repl-ping-replica-period 5
replicas-before-reply {{ .Values.sentinel.replicasBeforeReply }}
{{- else if eq .Values.architecture "cluster" }}
cluster-enabled yes
cluster-node-timeout {{ int .Values.cluster.nodeTimeoutMilliseconds }}
cluster-allow-replica-migration no
replicas-before-reply {{ int .Values.cluster.replicasBeforeReply }}
{{- if .Values.tls.existingSecret }}
tls-cluster yes
cluster-preferred-endpoint-type hostname
{{- end }}
{{- end }}
{{- if (.Values.plainService).enabled }}
plain-{{ if .Values.tls.existingSecret }}tls-{{ end }}port 6380
{{- end }}
{{- if (.Values.tier).enabled }}
{{- $size := required "tier.size is missing" .Values.tier.size }}
{{- $unit := get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (trunc -2 $size) }}
tier-dir /tier
tier-max-size {{ div (mul (regexFind "[0-9]+" $size | atoi) $unit 1024 9) 10 }}kb
{{- end }}
{{- if .Values.config }}
include /etc/darter/config/server.conf
{{- end }}
{{- end }}

{{/* The file is read-only, so the Sentinel keeps what it learns in /data/sentinel.conf.state. */}}
{{- define "darter.sentinelConf" -}}
{{ include "darter.listen" (dict "tls" .Values.tls "port" 26379) }}
http-port 9122
dir /data
sentinel resolve-hostnames yes
sentinel announce-hostnames yes
include /run/darter/sentinel.conf
{{- with .Values.sentinel }}
sentinel down-after-milliseconds {{ .group }} {{ int .downAfterMilliseconds }}
sentinel failover-timeout {{ .group }} 60000
sentinel parallel-syncs {{ .group }} {{ .pods }}
{{- end }}
{{- end }}

{{/* The files of the servers' pods. */}}
{{- define "darter.files" -}}
server.conf: | {{- include "darter.serverConf" . | nindent 2 }}
{{- $scripts := get (dict "single" list "sentinel" (list "share-password") "cluster" (list "share-password" "join")) .Values.architecture }}
{{- range concat (list "functions" "start" (and .Values.tls.existingSecret "redis-cli")) $scripts | compact }}
{{ . }}: | {{- $.Files.Get (print "files/" .) | trim | nindent 2 }}
{{- end }}
{{- if eq .Values.architecture "sentinel" }}
sentinel.conf: | {{- include "darter.sentinelConf" . | nindent 2 }}
{{- end }}
{{- end }}
