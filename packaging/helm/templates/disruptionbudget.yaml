# A pod may be evicted only while all the others are voters that have caught up.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "holdfast.labels" . | nindent 6 }}
