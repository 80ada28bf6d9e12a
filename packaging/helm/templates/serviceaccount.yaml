# The identity of the pods, for a cloud role. Holdfast does not use the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
  annotations: {{- toYaml .Values.serviceAccountAnnotations | nindent 4 }}
automountServiceAccountToken: false
