{{- if (.Values.networkPolicy).enabled -}}
{{- $namespace := list (dict "podSelector" dict) -}}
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
    - from: {{ .Values.networkPolicy.clients | default $namespace | toJson }}
      ports: [{port: 6379}, {port: 6380}, {port: 26379}]
    - from: {{ .Values.networkPolicy.monitoring | default $namespace | toJson }}
      ports: [{port: 9121}, {port: 9122}]
{{- end }}
