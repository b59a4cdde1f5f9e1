{{- if not .Values.auth.existingSecret }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace (include "darter.name" .) | dig "data" "password" "" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
data:
  password: {{ coalesce (b64enc .Values.auth.password) $installed (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
