{{- if ne .Values.architecture "single" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "darter.selector" . | nindent 6 }}
{{- end }}
