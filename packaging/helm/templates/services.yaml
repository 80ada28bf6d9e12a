# A DNS name for each node, also while it is not ready: the members must find each other first.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "holdfast.labels" $ | nindent 4 }}
  ports:
    - {name: mysql, port: 3307}
    - {name: members, port: 4307}
    - {name: https, port: 8307}
---
# Any node that has caught up, for binlog readers and the status page.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-clients
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  selector: {{- include "holdfast.labels" $ | nindent 4 }}
  ports:
    - {name: mysql, port: 3307}
    - {name: https, port: 8307}
{{- range $i, $_ := .Values.external.addresses }}
---
# One node, for replicas outside Kubernetes. They may read from it while the cluster has no leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $i }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
  annotations: {{- toYaml $.Values.external.annotations | nindent 4 }}
spec:
  type: {{ $.Values.external.type }}
  {{- if eq $.Values.external.type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson $.Values.external.sourceRanges }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $i }}
  ports:
    - {name: mysql, port: 3307}
{{- end }}
