{{/* The names of other NetworkPolicies that limit who reaches the servers. Policies add up, so a rule for everyone would cancel them. */}}
{{- define "darter.otherPolicies" -}}
{{- $labels := merge (include "darter.selector" . | fromYaml) .Values.podLabels }}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
  {{- $applies := and (ne .metadata.name (include "darter.name" $)) (has "Ingress" .spec.policyTypes) }}
  {{- range $key, $value := .spec.podSelector.matchLabels }}
    {{- $applies = and $applies (hasKey $labels $key) (eq (get $labels $key) $value) }}
  {{- end }}
  {{- range .spec.podSelector.matchExpressions }}
    {{- $isFound := and (hasKey $labels .key) (or (not .values) (has (get $labels .key) .values)) }}
    {{- $applies = and $applies (eq $isFound (has .operator (list "In" "Exists"))) }}
  {{- end }}
  {{- if $applies }}{{ .metadata.name }} {{ end }}
{{- end }}
{{- end }}
