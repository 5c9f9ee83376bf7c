# The objects are named after the release: the release `meshmq` has the Service meshmq and the pods meshmq-0, meshmq-1, …

# Build the image from deploy/Dockerfile, and push it to your registry.
image:
  repository: meshmq
  tag: ''
  pullPolicy: ''
  pullSecrets: [] # names of Secrets

# The number of nodes. Three survive the loss of one, and five the loss of two. Raising it restarts no pod, and the
# new nodes join by themselves. Before lowering it, remove the nodes with the highest numbers with `meshmq cluster remove`.
replicas: 3

# An existing Secret with the keys `secret`, `tokens` and, for SQS and SNS, `access-key-secret`. Default: the name of the
# release.
secretName: ''

protocols:
  amqp:
    enabled: true
  kafka:
    enabled: true
    # The host:port to which Kafka's clients connect. Default: the Service's name inside of Kubernetes.
    advertise: ''
  # A second Kafka port, 19092, for clients outside of Kubernetes.
  kafkaExternal:
    enabled: false
    # The host:port under which they reach that port, such as the load balancer's.
    advertise: ''
  sqs:
    enabled: true
  redis:
    enabled: true
  # The sentinel port, 26379. It needs no login, and names the pods, so its clients must run inside of Kubernetes.
  redisSentinel:
    enabled: false
    # The names under which clients ask for the master.
    masters: [mymaster]

service:
  type: ClusterIP
  # For the types NodePort and LoadBalancer. With Local, nodes see the address of the client or balancer, not a machine's.
  externalTrafficPolicy: ''
  annotations: {}

tls:
  # An existing Secret with tls.crt and tls.key. Setting it turns on TLS for all ports.
  secretName: ''
  # Whether that Secret also has the ca.crt of a private CA. Use false for a public CA.
  hasCa: true

# The volume of each node. Kubernetes does not allow changing these in an existing StatefulSet.
persistence:
  size: 20Gi
  storageClass: ''

resources:
  limits:
    # The size of the JavaScript heap is derived from this limit. Use the unit Mi, Gi, M or G.
    memory: 2Gi
  # The request for memory defaults to the limit, so that the pod is not evicted while its heap grows.
  requests:
    cpu: '1'

# The part of the memory limit that is kept for buffers. Use 1536Mi if many clients send messages of several MiB at once.
bufferMemory: 512Mi

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  # An existing Secret whose key `token` has the token of a user with the permission `observe`.
  tokenSecretName: ''
  interval: 15s
  labels: {}

# Further options of the nodes, as in a configuration file, such as `issuers`. A change restarts the nodes one by one.
nodeOptions: {}

# A Job imports these definitions after the installation and after each upgrade.
definitions:
  # The file's text, as `--set-file definitions.file=cluster.json` gives it, or the same as a map.
  file: ''
  # The patterns of the names to remove if the file lacks them.
  prune: []

# A CronJob makes backups if `destination` or `claimName` is set. Its pod gets the memory limit of a node.
backup:
  # A folder in S3, such as s3://acme/backups/.
  destination: ''
  # An existing Secret with the store's variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION.
  # Its keys are also files in /store. For a private CA, add `ca.crt`, and NODE_EXTRA_CA_CERTS with the value /store/ca.crt.
  secretName: ''
  # An existing PersistentVolumeClaim, in place of S3.
  claimName: ''
  schedule: 17 2 * * *
  keep: 7
  # Further flags of `meshmq backup`.
  extraArgs: []

# The service account of all pods. Default: that of the namespace, or with `create` one with the name of the release.
serviceAccount:
  create: false
  name: ''
  annotations: {}

# Further flags of `meshmq start`, and further variables, as for a bucket.
extraArgs: []
extraEnv: []
# Further volumes of the nodes, as for a CA's file.
extraVolumes: []
extraVolumeMounts: []

# Labels for all objects and pods.
labels: {}
priorityClassName: ''
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
