{{- if eq .Values.architecture "cluster" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "darter.name" . }}-slots
  labels: {{- include "darter.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 10
  template:
    metadata:
      labels: {{- merge (include "darter.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
    spec:
      {{- include "darter.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: assign-slots
          {{- include "darter.container" . | nindent 10 }}
            - {name: NAME, value: {{ include "darter.name" . }}}
            - {name: SHARDS, value: "{{ .Values.cluster.shards }}"}
            - {name: SHARD_SIZE, value: "{{ add1 .Values.cluster.replicasPerShard }}"}
          command: [bash, /etc/darter/assign-slots]
          {{- if .Values.tls.existingSecret }}
          args: [--tls, --cacert, /tls/ca.crt, --cert, /tls/tls.crt, --key, /tls/tls.key]
          {{- end }}
          resources:
            requests: {cpu: 100m}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: files, mountPath: /etc/darter, readOnly: true}
            {{- if .Values.tls.existingSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: files, configMap: {name: {{ include "darter.name" . }}}}
        {{- with .Values.tls.existingSecret }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
{{- end }}
