apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
data:
  {{- include "darter.files" . | nindent 2 }}
  {{- if eq .Values.architecture "cluster" }}
  assign-slots: | {{- .Files.Get "files/assign-slots" | trim | nindent 4 }}
  {{- end }}
