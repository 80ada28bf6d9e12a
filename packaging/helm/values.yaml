# The settings of the chart, with their defaults.

image:
  repository: holdfast # built from packaging/container/Containerfile
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes: 3 or 5. It cannot be changed after the installation.
nodes: 3

storage:
  size: 100Gi # fixed after the installation; to grow a volume, edit its claim
  className: "" # every commit waits for a sync on these volumes

resources:
  requests: {cpu: "1", memory: 512Mi}
  limits: {memory: 2Gi}

# The name of your own Secret with the keys "secret" (at least 16 bytes), "monitor-user" and "monitor-password".
# Required with tools that use "helm template", such as Argo CD: they would generate new values each time.
existingSecret: ""

# The host part of the accounts that Holdfast creates on the database servers, such as 10.244.%.
# It must match every address from which a pod may ever connect.
accountHost: "%"

clusterDomain: cluster.local

# For replicas outside Kubernetes. Each node gets a Service, and advertises its entry of "addresses".
external:
  addresses: [] # one HOST:PORT for each node
  type: LoadBalancer
  sourceRanges: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16] # the clients that a load balancer admits
  annotations: {}

# Closes the members' port to all but the nodes. Each list has the peers of a NetworkPolicy, such as
# {ipBlock: {cidr: 10.1.0.0/16}}; an empty one admits everybody.
networkPolicy:
  enabled: true
  clients: [] # port 3307: include every database host, for its replication, its gate and its backups
  monitoring: [] # port 8307: the status page, the metrics, and the health checks of proxies
  tokenHolders: [] # port 4307: the hosts on which you run gate install or backup install. Empty admits nobody

placement:
  onePerHost: true
  # DoNotSchedule enforces an even spread, and requires a zone label on the hosts.
  zoneSpread: ScheduleAnyway
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

update:
  # The pause after a pod has caught up. It lets DNS caches forget the pod's previous address.
  minReadySeconds: 30
  # Allow the upgrade to this one revision while a pod is not ready. Commits may stop during that update.
  forceRevision: 0

podMonitor:
  enabled: false # requires the Prometheus Operator
  labels: {}

podAnnotations: {}

# For example, the credentials and the key of an archive.
serviceAccountAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
