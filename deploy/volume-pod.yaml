# A pod for work on the volume of a stopped member in Kubernetes, such as a restore (docs/operations/backup.md). The
# claim at the end needs the name of that member's pod. The file is not in kubernetes/, because all files there are
# applied together.
apiVersion: v1
kind: Pod
metadata:
  name: meshmq-volume
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: meshmq
      image: meshmq
      command: [sleep, infinity]
      # The Secret of the chart's `backup.secretName`, for a restore from S3.
      envFrom:
        - secretRef: { name: meshmq-backup, optional: true }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - name: data
          mountPath: /data
        - name: tmp
          mountPath: /tmp
        - name: store
          mountPath: /store
        - name: backups
          mountPath: /backups
          readOnly: true
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-MEMBER }
    - name: tmp
      emptyDir: {}
    - name: store
      secret: { secretName: meshmq-backup, optional: true }
    # For a restore from the chart's `backup.claimName`, replace `emptyDir` with that claim.
    - { name: backups, emptyDir: {} }
