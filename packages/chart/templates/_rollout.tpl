{{/* The part of a policy that selects the controller's deletions of working pods. */}}
{{- define "darter.rolloutDeletions" -}}
matchConstraints:
  resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}]
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}}
  objectSelector:
    matchLabels: {{- include "darter.selector" . | nindent 6 }}
matchConditions:
  # The controller's user differs between clusters. But kubectl and the garbage collector name a propagation policy, and it does not.
  - name: by-the-controller
    expression: "!has(request.options.propagationPolicy)"
  # A pod that is down may need the update to recover. One that is preempted or evicted has to leave its machine.
  - name: of-a-working-pod
    expression: >-
      !has(oldObject.metadata.deletionTimestamp) && has(oldObject.status.conditions) &&
      oldObject.status.conditions.exists(condition, condition.type == 'Ready' && condition.status == 'True') &&
      !oldObject.status.conditions.exists(condition, condition.type == 'DisruptionTarget' && condition.status == 'True')
variables:
  - name: number
    expression: int(request.name.substring(request.name.lastIndexOf('-') + 1))
{{- end }}

{{/* Pods beyond the wanted number are not restarted but removed, which the Job `shrink` has prepared. */}}
{{- define "darter.rolloutRule.availability" -}}
paramKind: {apiVersion: apps/v1, kind: StatefulSet}
validations:
  - expression: >-
      variables.number >= params.spec.replicas ||
      params.status.?observedGeneration.orValue(0) == params.metadata.generation &&
      params.status.?availableReplicas.orValue(0) == params.spec.replicas && params.status.replicas == params.spec.replicas
    message: The rollout waits until all pods are available. If a pod needs the update to become ready, delete that pod
{{- end }}

{{/* Is checked for each pod. The controller itself waits for those with higher numbers. */}}
{{- define "darter.rolloutRule.terminations" -}}
paramKind: {apiVersion: v1, kind: Pod}
validations:
  - expression: >-
      !has(params.metadata.deletionTimestamp) ||
      int(params.metadata.name.substring(params.metadata.name.lastIndexOf('-') + 1)) > variables.number ||
      !params.status.?conditions.orValue([]).exists(condition, condition.type == 'Ready' && condition.status == 'True')
    message: The rollout waits for another pod that is ending
{{- end }}
