# The manual for these values is docs/guide/kubernetes.md.

# No registry publishes the image: load it onto the machines, or push it to your own.
image:
  repository: localhost/millrace
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

clusterDomain: cluster.local

# A Secret with the keys node-secret, admin-password, workers-password and console-token. Without
# nodes it needs only the last. By default the chart generates one, and keeps it across upgrades.
authSecret: ""

# fsGroup lets the process write to its volume and read its secrets. Where the platform assigns
# ids, set the three numbers to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

nodes:
  enabled: true
  replicas: 3 # at least 3; retire a node before you lower it
  # A Secret with tls.crt, tls.key and ca.crt, for clients, the console and the schema registry.
  # By default the chart generates one.
  tlsSecret: ""
  config: {} # Kafka's broker settings, such as group.max.size: 100
  extraArgs: [] # for millrace server; $(POD) is the pod's name
  storage: {size: 50Gi, className: ""} # cannot change after the installation
  # Where tiered topics keep their old records; see docs/guide/tiered-storage.md.
  tier:
    url: "" # s3://BUCKET/PATH, or the path of a shared volume in extraVolumeMounts
    endpoint: "" # for a store other than Amazon's
    region: ""
    credentials: keys # or role, for that of serviceAccountName or of the machine; or none
    keysSecret: "" # a Secret with the keys access-key and secret-key
    caSecret: "" # a Secret with ca.crt, to trust in place of the public CAs
  # Fills the first node's new volume from a backup in the tier. No node or worker runs meanwhile.
  restore:
    enabled: false
    args: [] # for millrace cluster restore, such as --at=2026-01-31T12:00:00Z
  serviceAccountName: "" # an existing one
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  # required: one node per machine. preferred: they may share one, and then fail together.
  antiAffinity: required
  # A new pod has a new address. The next node stops only when DNS caches have dropped the old one.
  minReadySeconds: 30
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  env: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# Workers exist once there are pipelines. Each worker runs all of them.
workers:
  # Your own program, if pipelines use Go; see docs/guide/go.md. A change restarts no node.
  image: {repository: "", tag: ""} # default: those of image
  # File names and their text: --set-file 'workers.pipelines.clicks\.yaml=clicks.yaml'
  # A name can have folders, as that of a file for $use often does: lib/usage.yaml
  # They go into a ConfigMap, so write a secret as ${NAME}, and supply it with env or envFrom.
  pipelines: {}
  pipelinesConfigMap: "" # your own ConfigMap of such files, instead
  replicas: 2 # those beyond a pipeline's options.workers stand by
  # On the chart's nodes, let the user "workers" use all topics, groups and transactional ids.
  # With false, create its ACLs yourself.
  grantAll: true
  tlsSecret: "" # a Secret with tls.crt and tls.key for the consoles; by default generated
  extraArgs: [] # for millrace run; $(POD) is the pod's name
  storage: {size: 10Gi, className: ""} # a cache of the state; cannot change after the installation
  # The pipelines keep state in a third of the memory limit, or without one of the machine's memory.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  antiAffinity: preferred
  # Time for a new worker to join its pipelines before the next one stops.
  minReadySeconds: 15
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  serviceAccountName: "" # an existing one
  podAnnotations: {}
  podLabels: {}
  env: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# An existing cluster for the workers, with nodes.enabled: false.
kafka:
  brokers: [] # HOST:PORT
  tls:
    enabled: true
    caSecret: "" # a Secret with ca.crt, to trust in place of the public CAs
    clientSecret: "" # a Secret with tls.crt and tls.key, if the brokers ask for a certificate
  sasl:
    user: ""
    mechanism: SCRAM-SHA-512 # or SCRAM-SHA-256, PLAIN; or AWS_MSK_IAM, with the role of workers.serviceAccountName or of the machine
    passwordSecret: "" # a Secret with the key password
