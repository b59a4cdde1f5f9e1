{{- $name := include "darter.name" . }}
{{- $pods := int (include "darter.pods" .) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "darter.labels" . | nindent 4 }}
  annotations:
    darter/layout: {{ include "darter.layout" . }}
spec:
  replicas: {{ $pods }}
  serviceName: {{ $name }}-pods
  # With ordered pods, a first pod that has no machine, or is a replica that waits for a later pod, would keep the others from starting.
  podManagementPolicy: Parallel
  {{- if gt $pods 1 }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- end }}
  selector:
    matchLabels: {{- include "darter.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "darter.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- merge (dict "darter/files" (include "darter.files" . | sha256sum) "darter/access" (include "darter.accessDigest" .)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "darter.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "darter.selector" . | nindent 20 }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        {{- $constraint := deepCopy . }}
        {{- /* Without a selector Kubernetes would count no pods, and so spread none. */}}
        {{- if kindIs "invalid" .labelSelector }}
          {{- $_ := set $constraint "labelSelector" (dict "matchLabels" (include "darter.selector" $ | fromYaml)) }}
        {{- end }}
        - {{ toYaml $constraint | nindent 10 | trim }}
        {{- end }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: darter
          {{- include "darter.container" . | nindent 10 }}
            {{- with include "darter.secret" . }}
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}
            {{- end }}
            {{- if and ((.Values.resources).limits).memory (not ((.Values.resources).limits).cpu) (not .Values.maxmemory) }}
            - {name: MAX_CORES, value: "{{ include "darter.maxCores" . }}"}
            {{- end }}
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          {{- if eq .Values.architecture "sentinel" }}
            - {name: QUORUM, value: "{{ add1 (div $pods 2) }}"}
          args:
            - --replica-announce-ip
            - $(POD).$(DOMAIN)
            # The pod's own Sentinel needs no name server. The others know the primary if this pod has lost its volume.
            - --sentinels
            - $(GROUP)
            - 127.0.0.1:26379
            {{- range until $pods }}
            - {{ $name }}-{{ . }}.$(DOMAIN):26379
            {{- end }}
          {{- else if eq .Values.architecture "cluster" }}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          args:
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD).$(DOMAIN)
          {{- end }}
          command: [bash, /etc/darter/start]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: http, containerPort: 9121}
            {{- if (.Values.plainService).enabled }}
            - {name: plain, containerPort: 6380}
            {{- end }}
            {{- if eq .Values.architecture "sentinel" }}
            - {name: sentinel, containerPort: 26379}
            - {name: http-sentinel, containerPort: 9122}
            {{- else if eq .Values.architecture "cluster" }}
            - {name: bus, containerPort: 16379}
            {{- end }}
          # /healthz succeeds while data is loading, so there is no startup probe. The delay is for a new password.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            initialDelaySeconds: 150
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: run, mountPath: /run/darter}
            {{- if (.Values.tier).enabled }}
            - {name: tier, mountPath: /tier}
            {{- end }}
            # With subPath a running pod keeps its version of each file.
            {{- range $file, $_ := include "darter.files" . | fromYaml }}
            - {name: files, mountPath: {{ ternary "/usr/local/sbin" "/etc/darter" (eq $file "redis-cli") }}/{{ $file }}, subPath: {{ $file }}, readOnly: true}
            {{- end }}
            {{- if eq .Values.architecture "cluster" }}
            - {name: files, mountPath: /etc/darter/pods, subPath: pods, readOnly: true}
            {{- end }}
            {{- if .Values.config }}
            - {name: darter-config, mountPath: /etc/darter/config/server.conf, subPath: server.conf, readOnly: true}
            {{- end }}
            {{- include "darter.mounts" . | nindent 12 }}
            {{- if (.Values.acl).existingSecret }}
            - {name: acl, mountPath: /acl, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - {name: files, configMap: {name: {{ $name }}, defaultMode: 0555}}
        {{- if .Values.config }}
        - {name: darter-config, secret: {secretName: {{ $name }}-config}}
        {{- end }}
        - {name: run, emptyDir: {medium: Memory}}
        {{- if and (.Values.tier).enabled .Values.tier.storageClass }}
        - name: tier
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                storageClassName: {{ quote .Values.tier.storageClass }}
                resources: {requests: {storage: {{ .Values.tier.size }}}}
        {{- else if (.Values.tier).enabled }}
        - {name: tier, emptyDir: {sizeLimit: {{ .Values.tier.size }}}}
        {{- end }}
        {{- include "darter.volumes" (dict "root" . "optional" false) | nindent 8 }}
        {{- with (.Values.acl).existingSecret }}
        - {name: acl, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
