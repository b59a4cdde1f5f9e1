{{- if eq .Values.architecture "cluster" }}
{{ include "darter.hook" (dict "root" . "name" "slots" "script" "settle" "hooks" "post-install,post-upgrade,post-rollback" "retries" 10) }}
{{- else if eq .Values.architecture "sentinel" }}
{{ include "darter.hook" (dict "root" . "name" "settle" "script" "settle" "hooks" "post-upgrade,post-rollback" "retries" 10) }}
{{- end }}
{{- if ne .Values.architecture "single" }}
---
{{ include "darter.hook" (dict "root" . "name" "shrink" "script" "shrink" "hooks" "pre-upgrade,pre-rollback" "retries" 3) }}
{{- end }}
