{{- if and (include "darter.secret" .) (not .Values.auth.existingSecret) -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
data: {{- include "darter.passwords" . | nindent 2 }}
{{- end }}
