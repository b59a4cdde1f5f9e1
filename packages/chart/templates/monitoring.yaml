{{- $name := include "darter.name" . }}
{{- if (.Values.serviceMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge (include "darter.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "darter.labels" . | nindent 6 }}
  endpoints:
    {{- range ternary (list "http" "http-sentinel") (list "http") (eq .Values.architecture "sentinel") }}
    - {port: {{ . }}, interval: {{ $.Values.serviceMonitor.interval | default "30s" }}}
    {{- end }}
{{- end }}
{{- if (.Values.prometheusRule).enabled }}
{{- $own := printf "namespace=%q,service=\"%s-pods\"" .Release.Namespace $name }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- merge (include "darter.labels" . | fromYaml) (.Values.prometheusRule.labels | default dict) | toYaml | nindent 4 }}
spec:
  groups:
    - name: {{ $name }}
      rules:
        - alert: DarterDown
          expr: 'up{ {{- $own }}} == 0 or absent(up{ {{- $own }}})'
          for: 3m
          labels: {severity: critical}
          annotations: {summary: "A pod of {{ $name }} does not answer"}
        # The metric has the label severity.
        - alert: DarterProblem
          expr: 'darter_problem{ {{- $own }},severity!="notice"} == 1'
          for: 3m
          annotations: {summary: {{ `"{{ $labels.pod }} reports {{ $labels.name }}. Its status page has the remedy"` }}}
        - alert: DarterNotReady
          expr: 'darter_ready{ {{- $own }}} == 0'
          for: 15m
          labels: {severity: warning}
          annotations: {summary: {{ `"{{ $labels.pod }} is not ready. /readyz has the reason"` }}}
        {{- if (.Values.backup).schedule }}
        {{- $job := printf "{namespace=%q,cronjob=\"%s-backup\"}" .Release.Namespace (trunc 45 $name) }}
        - alert: DarterBackupFailed
          expr: 'kube_cronjob_status_last_schedule_time{{ $job }} unless kube_cronjob_status_last_successful_time{{ $job }} >= kube_cronjob_status_last_schedule_time{{ $job }}'
          for: 2h
          labels: {severity: warning}
          annotations: {summary: "The last backup of {{ $name }} has not succeeded"}
        {{- end }}
{{- end }}
