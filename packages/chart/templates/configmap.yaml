apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
data:
  {{- include "darter.files" . | nindent 2 }}
  {{- if ne .Values.architecture "single" }}
  # A change of this alone restarts no pod.
  pods: "{{ include "darter.pods" . }}"
  {{- end }}
