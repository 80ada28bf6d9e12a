{{- /* Scrapes each node, with the labels that packaging/monitoring/holdfast.rules.yml expects. */}}
{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
    {{- with .Values.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "holdfast.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      tlsConfig: {insecureSkipVerify: true} # each node has a self-signed certificate
      basicAuth:
        username: {name: {{ include "holdfast.secret" . }}, key: monitor-user}
        password: {name: {{ include "holdfast.secret" . }}, key: monitor-password}
      relabelings:
        - {targetLabel: job, replacement: holdfast}
        - {targetLabel: cluster, replacement: {{ .Release.Name }}}
{{- end }}
