# Three nodes in Kubernetes. Before: make the image (Containerfile), push it where the cluster finds it, and
#
#     kubectl create secret generic holdfast --from-literal=secret="$(openssl rand -hex 32)"
#
# After: kubectl exec holdfast-0 -- holdfast status. To follow a source: kubectl exec -it holdfast-0 -- holdfast source protect --help
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  # The members must find each other before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: holdfast}
  ports:
    - {name: members, port: 4307}
---
# Replicas use this name, and get a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-replicas
  labels: {app: holdfast}
spec:
  selector: {app: holdfast}
  ports:
    - {name: mysql, port: 3307}
---
# Never more than one at a time: with two of three, commits go on.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
spec:
  serviceName: holdfast
  replicas: 3
  # The cluster forms when all three run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: holdfast}
  template:
    metadata:
      labels: {app: holdfast}
    spec:
      # A leader transfers its leadership first.
      terminationGracePeriodSeconds: 30
      securityContext: {runAsUser: 3307, runAsGroup: 3307, fsGroup: 3307}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels: {app: holdfast}
              topologyKey: kubernetes.io/hostname
      containers:
        - name: holdfast
          image: holdfast:latest
          env:
            - name: HOLDFAST_CLUSTER
              value: 1@holdfast-0.holdfast:4307, 2@holdfast-1.holdfast:4307, 3@holdfast-2.holdfast:4307
          ports:
            - {name: mysql, containerPort: 3307}
            - {name: members, containerPort: 4307}
            - {name: http, containerPort: 8307}
          # A lost majority is no reason to restart a node. This asks over the local socket, which nobody from outside can block.
          livenessProbe:
            exec: {command: [holdfast, sql, SHOW STATUS LIKE 'Uptime']}
            initialDelaySeconds: 30
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            timeoutSeconds: 5
          resources:
            requests: {cpu: "1", memory: 512Mi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: secret, mountPath: /etc/holdfast, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: holdfast, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
