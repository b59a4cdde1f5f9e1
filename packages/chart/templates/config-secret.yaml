{{- /* Lines of redis.conf may have passwords, and many who may not read Secrets may read ConfigMaps. */}}
{{- with .Values.config -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "darter.name" $ }}-config
  labels: {{- include "darter.labels" $ | nindent 4 }}
data:
  server.conf: {{ print . "\n" | b64enc }}
{{- end }}
