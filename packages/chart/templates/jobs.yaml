{{- if eq .Values.architecture "cluster" }}
{{ include "darter.hook" (dict "root" . "name" "slots" "script" "settle" "hooks" "post-install,post-upgrade,post-rollback" "retries" 10) }}
{{- else if eq .Values.architecture "sentinel" }}
{{ include "darter.hook" (dict "root" . "name" "settle" "script" "settle" "hooks" "post-upgrade,post-rollback" "retries" 10) }}
{{- end }}
{{- if ne .Values.architecture "single" }}
---
{{ include "darter.hook" (dict "root" . "name" "shrink" "script" "shrink" "hooks" "pre-upgrade,pre-rollback" "retries" 3) }}
{{- end }}
{{- /* A tier takes the values that exceed maxmemory. */}}
{{- if and ((.Values.resources).limits).memory (not .Values.maxmemory) (not (regexMatch "(?mi)^\\s*maxmemory\\s" (toString .Values.config))) (not (.Values.tier).enabled) }}
{{- $bytes := div (mul (include "darter.bytes" .Values.resources.limits.memory) (include "darter.dataPercent" .)) 100 }}
---
{{ include "darter.hook" (dict "root" . "name" "memory" "script" "check-memory" "args" (list (toString $bytes)) "hooks" "pre-upgrade" "weight" -1 "retries" 0) }}
{{- end }}
