{{/* The memory limit in MiB. Without one, the shares of 1 GiB apply to the machine's memory. They suit any larger size, too. */}}
{{- define "darter.limitMiB" -}}
{{ div (include "darter.bytes" (((.Values.resources).limits).memory | default "1Gi")) 1048576 }}
{{- end }}

{{/* The cores whose buffers have room. Without a CPU limit, `start` keeps a server on a large machine to this number. */}}
{{- define "darter.maxCores" -}}
{{- $limit := include "darter.limitMiB" . }}
{{- with ((.Values.resources).limits).cpu }}
{{- include "darter.bytes" . | min (div $limit 32) | max 1 }}
{{- else }}
{{- div $limit 128 | max 1 }}
{{- end }}
{{- end }}

{{/* The limit in MiB of the stream that replicas lack. A cluster needs as much again for moving slots. Together they get up to a quarter. */}}
{{- define "darter.streamMiB" -}}
{{ div (include "darter.limitMiB" .) (ternary 8 4 (eq .Values.architecture "cluster")) | min 256 }}
{{- end }}

{{/* The largest share of the limit, in percent, that docs/sizing.md allows for the data. */}}
{{- define "darter.dataPercent" -}}
{{- $limit := include "darter.limitMiB" . | int }}
{{- $cores := include "darter.maxCores" . | int }}
{{- $streams := get (dict "single" 0 "sentinel" 1 "cluster" 2) .Values.architecture }}
{{- $hasFiles := or .Values.persistence.enabled (regexMatch "(?mi)^\\s*(appendonly|save)\\s" .Values.config) }}
{{- /* A sixteenth is for the clients, the Sentinel and the scripts. */}}
{{- $reserved := add 32 (mul 4 $cores) (mul $streams (include "darter.streamMiB" .)) (div $limit 16) }}
{{- $factor := 1.25 }}
{{- if $hasFiles }}{{ $reserved = add $reserved 16 }}{{ end }}
{{- /* Rewrites of the AOF, full syncs and backups take a snapshot, which may hold as much as maxmemory. */}}
{{- if or $hasFiles $streams (.Values.backup).schedule }}
  {{- $reserved = addf $reserved (mulf 3.4 $cores) }}
  {{- $factor = 2.25 }}
{{- end }}
{{- $percent := divf (mulf 100 (subf $limit $reserved)) (mulf $factor (max $limit 1)) | floor | int }}
{{- if lt $percent 1 }}{{ fail "resources.limits.memory leaves no room for data: raise it" }}{{ end }}
{{- $percent }}
{{- end }}
