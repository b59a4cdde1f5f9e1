{{- /*
A StatefulSet with parallel pods restarts a pod without looking at those with lower numbers, asks no disruption budget, and before
Kubernetes 1.34 ignores minReadySeconds. So these policies make the API server refuse that deletion, which the controller then repeats.

The first reads the StatefulSet's status. That counts a pod that ends as available until its probe fails, so the second reads the pods.
*/}}
{{- if and (ne .Values.architecture "single") (dig "create" true (.Values.rolloutPolicy | default dict)) }}
{{- $name := printf "darter.%s.%s" .Release.Namespace .Release.Name }}
{{- range $subject := list "availability" "terminations" }}
{{- range $kind := list "ValidatingAdmissionPolicy" "ValidatingAdmissionPolicyBinding" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}.{{ $subject }}
  labels: {{- include "darter.labels" $ | nindent 4 }}
  {{- if eq $subject "availability" }}
  annotations:
    # An API server stops watching StatefulSets with the last such policy, and later policies see nothing until it restarts.
    helm.sh/resource-policy: keep
  {{- end }}
spec:
  {{- if eq $kind "ValidatingAdmissionPolicy" }}
  {{- include "darter.rolloutDeletions" $ | nindent 2 }}
  {{- include (print "darter.rolloutRule." $subject) $ | nindent 2 }}
  {{- else }}
  policyName: {{ $name }}.{{ $subject }}
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    {{- if eq $subject "availability" }}
    name: {{ include "darter.name" $ }}
    {{- else }}
    selector:
      matchLabels: {{- include "darter.selector" $ | nindent 8 }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
