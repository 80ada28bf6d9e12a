# The nodes. The pod NAME-0 is node 1.
{{- include "holdfast.check" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    holdfast/nodes: {{ quote .Values.nodes }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.nodes }}
  podManagementPolicy: Parallel # no pod can become ready alone
  minReadySeconds: {{ .Values.update.minReadySeconds }}
  selector:
    matchLabels: {{- include "holdfast.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "holdfast.labels" . | nindent 8 }}
      annotations: {{- toYaml .Values.podAnnotations | nindent 8 }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      enableServiceLinks: false # their variables could begin with HOLDFAST_
      imagePullSecrets: {{- toYaml .Values.image.pullSecrets | nindent 8 }}
      terminationGracePeriodSeconds: 30 # a leader transfers its leadership first
      securityContext:
        runAsNonRoot: true
        runAsUser: 3307
        runAsGroup: 3307
        fsGroup: 3307
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      nodeSelector: {{- toYaml .Values.placement.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.placement.tolerations | nindent 8 }}
      priorityClassName: {{ quote .Values.placement.priorityClassName }}
      {{- if .Values.placement.onePerHost }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "holdfast.labels" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.placement.zoneSpread }}
          labelSelector:
            matchLabels: {{- include "holdfast.labels" . | nindent 14 }}
      containers:
        - name: holdfast
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: HOLDFAST_CLUSTER
              value: {{ include "holdfast.members" . | quote }}
            - name: HOLDFAST_DATA # the root of a volume may be open to other users
              value: /var/lib/holdfast/data
            - name: HOLDFAST_ADVERTISE
              value: {{ join " " .Values.external.addresses | quote }}
            - name: HOLDFAST_ACCOUNT_HOST
              value: {{ quote .Values.accountHost }}
            - name: HOLDFAST_SITE # empty unless Kubernetes copies this label from the host
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: mysql, containerPort: 3307}
            - {name: members, containerPort: 4307}
            - {name: https, containerPort: 8307}
          # After a crash, a node checks its files before it answers.
          startupProbe:
            exec: {command: [holdfast, sql, SHOW STATUS LIKE 'Uptime']}
            periodSeconds: 3
            timeoutSeconds: 5
            failureThreshold: 600
          # A restart does not help with a lost majority or volume. Remote clients cannot block the local socket.
          livenessProbe:
            exec: {command: [holdfast, sql, SHOW STATUS LIKE 'Uptime']}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /voter, port: https, scheme: HTTPS}
            periodSeconds: 3
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: secret, mountPath: /etc/holdfast, readOnly: true}
            - {name: run, mountPath: /run/holdfast}
            - {name: tmp, mountPath: /tmp}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: secret
          secret: {secretName: {{ include "holdfast.secret" . }}, defaultMode: 0440}
        - {name: run, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
