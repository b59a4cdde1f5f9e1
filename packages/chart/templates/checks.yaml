{{- /* Refuses values and changes that would lose data or stop all writes. */}}
{{- if and .Values.tls.requireClientCertificate (not .Values.tls.existingSecret) }}
  {{- fail "tls.requireClientCertificate needs tls.existingSecret" }}
{{- end }}
{{- if regexMatch "(?mi)^\\s*((tls-|http-|cluster-|plain-|plain-tls-)?port|(tier-)?dir)\\s" .Values.config }}
  {{- fail "config must not set ports or dir, as the Services, probes and volumes rely on them" }}
{{- end }}
{{- if and (.Values.plainService).enabled (eq .Values.architecture "single") }}
  {{- fail "plainService needs the architecture sentinel or cluster. The Service of a single server suits all clients" }}
{{- end }}
{{- if and (.Values.tier).enabled (regexMatch "^0+[a-zA-Z]*$" (.Values.maxmemory | default "")) }}
  {{- fail "tier needs maxmemory" }}
{{- end }}
{{- if and (.Values.restore).path (not (or (.Values.restore).existingClaim (.Values.restore).url)) }}
  {{- fail "restore.path needs restore.existingClaim or restore.url" }}
{{- end }}
{{- if and .Values.auth.secondPassword .Values.auth.existingSecret }}
  {{- fail "With auth.existingSecret, put the second password into that Secret, under second-password" }}
{{- end }}
{{- if eq .Values.architecture "sentinel" }}
  {{- $confirming := int .Values.sentinel.replicasBeforeReply }}
  {{- if and (not .Values.persistence.enabled) (eq $confirming 0) }}
    {{- fail "Without persistence, sentinel.replicasBeforeReply must be at least 1" }}
  {{- end }}
  {{- if gt (add $confirming 2) (int .Values.sentinel.pods) }}
    {{- fail "sentinel.pods must exceed sentinel.replicasBeforeReply by 2, or each restart stops the writes" }}
  {{- end }}
{{- end }}
{{- if and (eq .Values.architecture "cluster") (not .Values.persistence.enabled) }}
  {{- fail "A cluster needs persistence for the identities of its nodes. For a cache, put `appendonly no` into config" }}
{{- end }}
{{- with and (eq .Values.architecture "cluster") (int .Values.cluster.replicasBeforeReply) }}
  {{- if ge . (int $.Values.cluster.replicasPerShard) }}
    {{- fail "cluster.replicasPerShard must exceed cluster.replicasBeforeReply, or each restart stops the writes" }}
  {{- end }}
{{- end }}
{{- if and (.Values.prometheusRule).enabled (not (.Values.serviceMonitor).enabled) }}
  {{- fail "prometheusRule needs serviceMonitor, whose labels it uses" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "darter.name" .) }}
  {{- $installed := dig "annotations" "darter/layout" "another chart" .metadata }}
  {{- if ne $installed (include "darter.layout" $) }}
    {{- fail (printf "The release can't change from %s to %s" $installed (include "darter.layout" $)) }}
  {{- end }}
  {{- /* Kubernetes would refuse other volumes, too, but without a remedy, and after Helm has changed the other objects. */}}
  {{- $persistence := $.Values.persistence }}
  {{- if ne $persistence.enabled (not (empty .spec.volumeClaimTemplates)) }}
    {{- fail "persistence.enabled can't change. Install a new release, and restore a backup into it" }}
  {{- end }}
  {{- range .spec.volumeClaimTemplates }}
    {{- $size := toString .spec.resources.requests.storage }}
    {{- $class := .spec.storageClassName | default "" }}
    {{- $hadBytes := include "darter.bytes" $size | int64 }}
    {{- $newBytes := include "darter.bytes" $persistence.size | int64 }}
    {{- $replace := "Keep the value, or replace the volumes: see \"New volumes\" in docs/reference/kubernetes.md" }}
    {{- if ne $class ($persistence.storageClass | default "") }}
      {{- fail (printf "An upgrade can't change persistence.storageClass from %q to %q. %s" $class ($persistence.storageClass | default "") $replace) }}
    {{- else if lt $newBytes $hadBytes }}
      {{- fail (printf "An upgrade can't lower persistence.size from %s to %s. %s" $size $persistence.size $replace) }}
    {{- else if gt $newBytes $hadBytes }}
      {{- fail (printf "An upgrade alone can't raise persistence.size from %s to %s. %s" $size $persistence.size (include "darter.growthSteps" $)) }}
    {{- end }}
  {{- end }}
  {{- /* Running pods learn a new password only from the Secret that they have mounted. */}}
  {{- $pod := .spec.template.spec }}
  {{- $secret := include "darter.secret" $ }}
  {{- $mounted := "" }}
  {{- range $pod.volumes }}{{ if eq .name "auth" }}{{ $mounted = .secret.secretName }}{{ end }}{{ end }}
  {{- range (first $pod.containers).env }}
    {{- if and (eq .name "REDISCLI_AUTH") $secret (ne $secret $mounted) (ne $.Values.architecture "single") }}
      {{- $former := lookup "v1" "Secret" $.Release.Namespace .valueFrom.secretKeyRef.name | dig "data" "password" "" }}
      {{- if and $former (ne $former (get (include "darter.passwords" $ | fromYaml) "password")) }}
        {{- fail "The password can't change together with the name of its Secret. Change it afterwards" }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
