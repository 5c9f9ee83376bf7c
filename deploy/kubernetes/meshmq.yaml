# A cluster of three nodes. Clients in the same namespace connect to ws://meshmq:7101, or to the port of their
# protocol on that host.
#
# scripts/generate-manifest.js generates this file from the Helm chart in deploy/helm/meshmq.

# Evictions take one node at a time, so that the others keep their quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meshmq
  labels: {"app":"meshmq"}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: meshmq }
---
# A pod reads this list when it starts. It is not in the pods' template, so that a change of `replicas` restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: meshmq-members
  labels: {"app":"meshmq"}
data:
  cluster: meshmq-0=ws://meshmq-0.meshmq-members:7101,meshmq-1=ws://meshmq-1.meshmq-members:7101,meshmq-2=ws://meshmq-2.meshmq-members:7101
---
# Names for the members: meshmq-0.meshmq-members and so on.
apiVersion: v1
kind: Service
metadata:
  name: meshmq-members
  labels: {"app":"meshmq","component":"members"}
spec:
  clusterIP: None
  # Members must find each other before they are ready, because they bootstrap the cluster together.
  publishNotReadyAddresses: true
  selector: { app: meshmq }
  ports:
    - name: meshmq
      port: 7101
---
# The load balancer for clients: any node that is ready. Clients outside of Kubernetes need the type LoadBalancer, and
# those of Kafka also --kafka-external.
apiVersion: v1
kind: Service
metadata:
  name: meshmq
  labels: {"app":"meshmq"}
spec:
  type: ClusterIP
  selector: { app: meshmq }
  ports:
    - name: meshmq
      port: 7101
    - name: amqp
      port: 5672
    - name: kafka
      port: 9092
    - name: redis
      port: 6379
    - name: sqs
      port: 9324
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meshmq
  labels: {"app":"meshmq"}
spec:
  serviceName: meshmq-members
  replicas: 3
  # No node is ready before all of them have bootstrapped the cluster, so they have to start together. Updates still go
  # one by one.
  podManagementPolicy: Parallel
  # Without this line Kubernetes adds `partition: 0`, and replaces every old pod that is deleted during an update with a
  # new one, even while the first new pod fails to start.
  updateStrategy: { type: RollingUpdate }
  # A new pod has a new address, and the cluster's DNS may give the old one for 30 seconds. Two pods that were replaced
  # within that time cannot find each other, so they have no quorum when the third one stops.
  minReadySeconds: 30
  selector:
    matchLabels: { app: meshmq }
  template:
    metadata:
      labels: {"app":"meshmq"}
    spec:
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Both are preferences, so that the pods also start in a cluster without zones, or while a zone is down.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: meshmq }
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: meshmq }
      # The scheduler ignores both constraints for machines without a zone, so this keeps the pods apart there.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: meshmq
              topologyKey: kubernetes.io/hostname
            weight: 100
      containers:
        - name: meshmq
          image: meshmq
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args:
            - start
            - --id=$(POD_NAME)
            - --listen=0.0.0.0:7101
            - --data=/data
            - --cluster=$(MEMBERS)
            # A new pod joins by itself if the others have a cluster already.
            - --voter
            - --amqp=0.0.0.0:5672
            - --kafka=0.0.0.0:9092
            - --redis=0.0.0.0:6379
            - --sqs=0.0.0.0:9324
            # All nodes advertise the same address, so Kafka's clients see one broker.
            - --kafka-advertise=meshmq.$(POD_NAMESPACE).svc:9092
            - --json
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            - name: MEMBERS
              valueFrom:
                configMapKeyRef: { name: meshmq-members, key: cluster }
            # The heap follows from the memory limit below, less the room for buffers and Lua. Change both together.
            - name: NODE_OPTIONS
              value: --max-old-space-size=1200
            - name: MESHMQ_SECRET
              valueFrom:
                secretKeyRef: { name: meshmq, key: secret }
            - name: MESHMQ_SECOND_SECRET
              valueFrom:
                secretKeyRef: { name: meshmq, key: second-secret, optional: true }
            - name: MESHMQ_TOKENS
              valueFrom:
                secretKeyRef: { name: meshmq, key: tokens }
            - name: MESHMQ_ACCESS_KEY_SECRET
              valueFrom:
                secretKeyRef: { name: meshmq, key: access-key-secret, optional: true }
          ports:
            - name: meshmq
              containerPort: 7101
            - name: amqp
              containerPort: 5672
            - name: kafka
              containerPort: 9092
            - name: redis
              containerPort: 6379
            - name: sqs
              containerPort: 9324
          # A Service still sends new connections to a pod for a moment after its deletion. The grace period leaves the
          # node 30 seconds after this.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          # A node reads its data before it listens.
          startupProbe:
            httpGet: { path: /livez, port: meshmq, scheme: HTTP }
            periodSeconds: 5
            failureThreshold: 120
          # A long Redis script blocks every node for up to about a minute, so both probes wait 90 seconds for a silent
          # node. A node that answers 503 or refuses the connection fails them sooner.
          livenessProbe:
            httpGet: { path: /healthz, port: meshmq, scheme: HTTP }
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: meshmq, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 30
            failureThreshold: 3
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
