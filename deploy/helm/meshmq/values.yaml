# The objects are named after the release: the release `meshmq` has the Service meshmq and the pods meshmq-0, meshmq-1, …

# Build the image from deploy/Dockerfile, and push it to your registry.
image:
  repository: meshmq
  tag: ''
  pullPolicy: ''
  pullSecrets: [] # names of Secrets

# The number of nodes. Three survive the loss of one, and five the loss of two. After raising it, add each new node with
# `meshmq cluster add`. Before lowering it, remove the nodes with the highest numbers.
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

# Further flags of `meshmq start`, and further variables, as for a bucket.
extraArgs: []
extraEnv: []

podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
