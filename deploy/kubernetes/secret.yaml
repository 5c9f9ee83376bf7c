# Fill in secret and tokens. Without them the nodes refuse to start.
apiVersion: v1
kind: Secret
metadata:
  name: meshmq
stringData:
  # The shared secret with which members authenticate each other: openssl rand -hex 32
  secret: ''
  # Only while you rotate the secret.
  second-secret: ''
  # The tokens with which clients log in, separated by commas. Each needs at least 16 characters.
  tokens: ''
  # Only for clients of SQS and SNS, whose access keys derive from it: openssl rand -hex 32
  access-key-secret: ''
