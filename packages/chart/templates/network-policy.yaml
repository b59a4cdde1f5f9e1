{{- $values := .Values.networkPolicy | default dict }}
{{- if dig "create" true $values -}}
{{- $namespace := list (dict "podSelector" dict) }}
{{- $monitoring := $values.monitoring }}
{{- if and (not $monitoring) $values.enabled }}
  {{- $monitoring = $namespace }}
{{- else if and (not $monitoring) (.Values.serviceMonitor).enabled }}
  {{- $labels := dict "key" "app.kubernetes.io/name" "operator" "In" "values" (list "prometheus" "prometheus-agent") }}
  {{- $monitoring = list (dict "namespaceSelector" dict "podSelector" (dict "matchExpressions" (list $labels))) }}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "darter.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "darter.labels" . | nindent 14 }}
    {{- if $values.enabled }}
    - from: {{ $values.clients | default $namespace | toJson }}
      ports: [{port: 6379}, {port: 6380}, {port: 26379}]
    {{- else if not (include "darter.otherPolicies" .) }}
    # The ranges are for ports of `config` and of further containers. Some network plugins know no ranges.
    - ports:
        - {port: 6379}
        - {port: 6380}
        - {port: 26379}
        - {port: 1, endPort: 9120}
        - {port: 9123, endPort: 16378}
        - {port: 16380, endPort: 65535}
    {{- end }}
    {{- with $monitoring }}
    - from: {{ toJson . }}
      ports: [{port: 9121}, {port: 9122}]
    {{- end }}
    {{- with $values.bus }}
    - from: {{ toJson . }}
      ports: [{port: 16379}]
    {{- end }}
{{- end }}
