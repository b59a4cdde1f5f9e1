{{- /* Releases may share a claim or URL, so each has a directory of its own there. */}}
{{- $own := print "$(NAMESPACE)." (include "darter.name" .) }}
{{- with .Values.backup }}
{{- if .schedule }}
{{- $_ := required "backup.schedule needs backup.existingClaim or backup.url" (or .url .existingClaim) }}
{{- $args := list "backup" (print (.url | default "/backups" | trimSuffix "/") "/" $own) "--source-name" $own "--keep" (.keep | default 7 | int | toString) (ternary "--cluster" "" (eq $.Values.architecture "cluster")) "--from" }}
{{- $restores := and $.Release.IsInstall (or ($.Values.restore).url ($.Values.restore).existingClaim) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "darter.name" $ | trunc 45 }}-backup
  labels: {{- include "darter.labels" $ | nindent 4 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      {{- include "darter.job" (dict "root" $ "script" "copy" "args" (compact $args) "claim" .existingClaim "url" .url "followsRestore" $restores) | nindent 6 }}
{{- end }}
{{- end }}
{{- with .Values.restore }}
{{- if or .url .existingClaim }}
{{- /* A bucket knows no directory named by a dot. */}}
{{- $args := list "restore" (print (.url | default "/backups" | trimSuffix "/") (print "/" (.path | default $own) | clean)) (ternary "--replace" "" (.replace | default false)) "--server" }}
---
{{ include "darter.hook" (dict "root" $ "name" "restore" "script" "copy" "args" (compact $args) "claim" .existingClaim "url" .url "searches" (not .path) "hooks" "post-install" "weight" 1 "retries" 0) }}
{{- end }}
{{- end }}
