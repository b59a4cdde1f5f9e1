# single, sentinel or cluster. It can't change after the installation.
architecture: single

# In place of `darter` in the names of all objects, or as their whole name. Other names mean other, empty volumes.
nameOverride: ""
fullnameOverride: ""

image:
  # There is no public image: build one, and push it to your registry.
  repository: darter
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

auth:
  # false admits all clients without a password.
  enabled: true
  # A Secret with the key `password`. Without it the chart creates one, with `password` or with a random one.
  existingSecret: ""
  password: ""
  # Is accepted, too, while applications change over. In your own Secret its key is `second-password`.
  secondPassword: ""

acl:
  # A Secret whose key users.acl has lines such as `user app on >secret ~app:* +@all -@admin`. sentinel.acl may have users of the Sentinels.
  existingSecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt. With it, clients, replicas, Sentinels and the cluster bus use TLS only.
  # A single server needs ca.crt only for client certificates and backups.
  existingSecret: ""
  requireClientCertificate: false

sentinel:
  # Each pod has a server and a Sentinel.
  pods: 3
  group: mymaster
  downAfterMilliseconds: 5000
  # Replicas that have a write before it is acknowledged. 0 is faster, but a crash can lose the last writes.
  replicasBeforeReply: 1

cluster:
  # Number of primaries. A change adds or removes pods, and moves their slots.
  shards: 3
  # It can't change after the installation.
  replicasPerShard: 1
  nodeTimeoutMilliseconds: 5000
  # With 1, no failover loses an acknowledged write. That needs two replicas for each primary.
  replicasBeforeReply: 0

# For sentinel and cluster: a Service named NAME-plain before all pods, for clients that only know a single server.
plainService:
  enabled: false
  type: ClusterIP
  annotations: {}

# A volume for each pod, with an append-only file. A plain upgrade can't change these values:
# see "Larger volumes" in docs/reference/kubernetes.md.
persistence:
  enabled: true
  size: 8Gi
  storageClass: ""

# Scratch space for the values that exceed maxmemory. It lasts as long as its pod, and should be on a local SSD.
tier:
  enabled: false
  # In Mi, Gi or Ti. The server uses up to 90 % of it. The files on the volume of `persistence` hold these values, too.
  size: 8Gi
  # Without a class, the space is on the disk of the pod's machine (emptyDir).
  storageClass: ""

backup:
  # In the format of cron, such as "0 3 * * *".
  schedule: ""
  # The PersistentVolumeClaim for the backups. It is yours, so that it outlasts the release. They go to its directory NAMESPACE.NAME.
  existingClaim: ""
  # s3://BUCKET/PREFIX, instead of a claim.
  url: ""
  keep: 7

# Fills a new installation from a backup of any architecture.
restore:
  existingClaim: ""
  url: ""
  # The directory there of another release, such as shop.darter, or of one backup. By default the release's own newest is used.
  path: ""
  # Also restores if clients have written keys already.
  replace: false

# The store of backup.url and restore.url.
s3:
  # For another store than that of AWS, such as https://minio.example:9000.
  endpoint: ""
  region: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a ServiceAccount of yours that has a role.
  existingSecret: ""
  serviceAccountName: ""

# For the Prometheus operator. `labels` are those by which your Prometheus selects the objects.
serviceMonitor: {enabled: false, interval: 30s, labels: {}}
prometheusRule: {enabled: false, labels: {}}

# The cluster bus and the ports for HTTP have no login, so only the release's own pods reach them. The lists add peers, as in `from` of a
# NetworkPolicy.
networkPolicy:
  # false leaves all ports open.
  create: true
  # true also closes the ports for clients to all but `clients`. An empty `clients` or `monitoring` then means all pods of the namespace.
  enabled: false
  clients: []
  # For the ports 9121 and 9122. If this is empty, `serviceMonitor` admits the pods of the operator's Prometheus in any namespace.
  monitoring: []
  # Cluster nodes outside the release.
  bus: []

# The server starts a core for each processor that it may use. Without a CPU limit or `maxmemory`, it takes at most one for each 128Mi.
resources:
  requests: {cpu: 100m}
  limits: {memory: 1Gi}

# By default the largest share of the memory limit that leaves room for snapshots, replicas and clients, as in docs/sizing.md.
# Your own value is a share such as 50%, or a size such as 500mb. Set one if `config` changes a budget or `cores`.
maxmemory: ""
# Further lines of redis.conf for the servers. The chart keeps them in a Secret.
config: ""

# Admission policies that let a rolling restart take down a pod only while all others are available. They belong to no namespace, so
# creating them needs rights for the whole cluster: see "Rollouts" in docs/reference/kubernetes.md.
rolloutPolicy: {create: true}
# Pause between two pods of a rolling restart, in which the other servers notice that the first is back.
minReadySeconds: 10
# Half of it is for the failover of a primary, the rest for writing files.
terminationGracePeriodSeconds: 40
clusterDomain: cluster.local

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# By default the pods prefer different machines.
affinity: {}
# As in a pod's spec. A constraint without labelSelector counts the servers of this release. For example:
#   - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
topologySpreadConstraints: []
priorityClassName: ""
# Additions to the pods of the servers.
initContainers: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []
