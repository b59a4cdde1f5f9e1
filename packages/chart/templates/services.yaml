apiVersion: v1
kind: Service
metadata:
  name: {{ include "darter.name" . }}
  labels: {{- include "darter.labels" . | nindent 4 }}
spec:
  selector: {{- include "darter.selector" . | nindent 4 }}
  ports:
    {{- if eq .Values.architecture "sentinel" }}
    - {name: sentinel, port: 26379}
    {{- else }}
    - {name: redis, port: 6379}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "darter.name" . }}-pods
  labels: {{- include "darter.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Servers must find each other before they are ready, and while they hand over their role.
  publishNotReadyAddresses: true
  selector: {{- include "darter.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379}
    - {name: http, port: 9121}
    {{- if eq .Values.architecture "sentinel" }}
    - {name: sentinel, port: 26379}
    - {name: http-sentinel, port: 9122}
    {{- end }}
{{- if (.Values.plainService).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "darter.name" . }}-plain
  labels: {{- include "darter.labels" . | nindent 4 }}
  {{- with .Values.plainService.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.plainService.type | default "ClusterIP" }}
  selector: {{- include "darter.selector" . | nindent 4 }}
  ports:
    # By its name, so that pods which lack the port until their restart get no clients.
    - {name: redis, port: 6379, targetPort: plain}
{{- end }}
