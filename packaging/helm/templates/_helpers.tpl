{{/* The labels, names and checks that the templates share. */}}

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ .Values.existingSecret | default .Release.Name }}
{{- end }}

{{- define "holdfast.members" -}}
{{- $domain := printf "%s.%s.svc.%s" .Release.Name .Release.Namespace .Values.clusterDomain }}
{{- range $i := until (int .Values.nodes) }}
{{- if $i }}, {{ end }}{{ add1 $i }}@{{ $.Release.Name }}-{{ $i }}.{{ $domain }}:4307
{{- end }}
{{- end }}

{{- define "holdfast.check" -}}
{{- $nodes := int .Values.nodes }}
{{- if not (has $nodes (list 3 5)) }}
  {{- fail "nodes must be 3 or 5" }}
{{- end }}
{{- if not (has (len .Values.external.addresses) (list 0 $nodes)) }}
  {{- fail "external.addresses must have one entry for each node" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- if ne (dig "metadata" "annotations" "holdfast/nodes" $nodes . | int) $nodes }}
    {{- fail "nodes cannot be changed: the chart does not add or remove members" }}
  {{- end }}
  {{- /* A StatefulSet ignores the disruption budget, and waits only for the pods that it has already updated. */}}
  {{- if and (lt (int .status.readyReplicas) $nodes) (ne (int $.Values.update.forceRevision) $.Release.Revision) }}
    {{- fail (printf "a pod is not ready, so restarting another one could stop commits; see holdfast status, or set update.forceRevision=%d" $.Release.Revision) }}
  {{- end }}
{{- end }}
{{- end }}
