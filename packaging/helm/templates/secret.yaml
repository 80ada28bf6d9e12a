{{- /* The members' secret and the login for metrics. The secret encrypts the passwords on the volumes, so it is
generated once, and outlives the release as the volumes do. */}}
{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- with lookup "v1" "Secret" .Release.Namespace .Release.Name }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  secret: {{ randAlphaNum 64 | b64enc }}
  monitor-user: {{ b64enc "monitor" }}
  monitor-password: {{ randAlphaNum 32 | b64enc }}
  {{- end }}
{{- end }}
