{{- /* Only incoming connections are restricted: the servers, the archive and the hooks' targets may be anywhere. */}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "holdfast.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The nodes reach each other at all ports. Others need the members' port only to redeem a token.
    - from:
        - podSelector:
            matchLabels: {{- include "holdfast.labels" . | nindent 14 }}
      ports: [{port: 3307}, {port: 4307}, {port: 8307}]
    {{- with .Values.networkPolicy.tokenHolders }}
    - ports: [{port: 4307}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    - ports: [{port: 3307}]
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 8307}]
      {{- with .Values.networkPolicy.monitoring }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
