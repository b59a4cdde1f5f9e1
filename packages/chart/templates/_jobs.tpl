{{/*
The `spec` of a Job. Takes `root`, the name of a `script`, its `args`, and a `claim` for /backups or the `url` of a bucket. The script is a part of the Job, as the
ConfigMap is that of another revision before an upgrade or a rollback.
*/}}
{{- define "darter.job" -}}
{{- $job := . }}
{{- $s3 := (and .url .root.Values.s3) | default dict }}
{{- with .root -}}
template:
  metadata:
    labels: {{- merge (include "darter.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 6 }}
  spec:
    {{- include "darter.pod" . | nindent 4 }}
    {{- with $s3.serviceAccountName }}
    serviceAccountName: {{ quote . }}
    {{- end }}
    restartPolicy: Never
    containers:
      - name: {{ $job.script }}
        {{- include "darter.container" . | nindent 8 }}
          - {name: PODS, value: "{{ include "darter.pods" . }}"}
          {{- if and (ne .Values.architecture "single") (ne $job.script "settle") }}
          - {name: COPIES, value: "{{ int (get .Values .Values.architecture).replicasBeforeReply }}"}
          {{- end }}
          {{- if $job.followsRestore }}
          - {name: FOLLOWS_RESTORE, value: "yes"}
          {{- end }}
          {{- if $job.searches }}
          - {name: SEARCHES, value: "yes"}
          {{- end }}
          {{- with $s3.endpoint }}
          - {name: AWS_ENDPOINT_URL_S3, value: {{ quote . }}}
          {{- end }}
          {{- with $s3.region }}
          - {name: AWS_REGION, value: {{ quote . }}}
          {{- end }}
        {{- with $s3.existingSecret }}
        envFrom: [{secretRef: {name: {{ quote . }}}}]
        {{- end }}
        command:
          - bash
          - -c
          - | {{- printf "%s\n%s" (.Files.Get "files/functions") (.Files.Get (print "files/" $job.script)) | trim | nindent 12 }}
          - {{ $job.script }}
        {{- with $job.args }}
        args: {{ toJson . }}
        {{- end }}
        resources:
          requests: {cpu: 100m, memory: 64Mi}
          {{- if not (or $job.claim $job.url) }}
          limits: {memory: 128Mi}
          {{- else if ((.Values.resources).limits).memory }}
          limits: {memory: {{ .Values.resources.limits.memory }}}
          {{- end }}
        volumeMounts:
          {{- include "darter.mounts" . | nindent 10 }}
          {{- if $job.claim }}
          - {name: backups, mountPath: /backups}
          {{- end }}
          {{- if eq $job.script "shrink" }}
          - {name: installed, mountPath: /installed, readOnly: true}
          {{- end }}
    volumes:
      {{- include "darter.volumes" (dict "root" . "optional" (has $job.script (list "shrink" "check-memory"))) | nindent 6 }}
      {{- if eq $job.script "shrink" }}
      - {name: installed, configMap: {name: {{ include "darter.name" . }}, optional: true}}
      {{- end }}
      {{- with $job.claim }}
      - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
      {{- end }}
{{- end }}
{{- end }}

{{/* A Job that Helm runs. Also takes the end of its `name`, its `hooks`, their `weight`, and its `retries`. */}}
{{- define "darter.hook" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "darter.name" .root }}-{{ .name }}
  labels: {{- include "darter.labels" .root | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-weight: "{{ .weight | default 0 }}"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ .retries }}
  {{- include "darter.job" . | nindent 2 }}
{{- end }}
