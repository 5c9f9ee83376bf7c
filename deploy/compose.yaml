# Three nodes on one machine, each with a volume of its own. The file .env beside this one holds the secrets:
#
#     MESHMQ_SECRET=…    # a long random string: openssl rand -hex 32
#     MESHMQ_TOKENS=…    # the tokens with which clients log in
#
# docker compose --file deploy/compose.yaml up --build --detach

x-node: &node
  image: meshmq
  # The image comes from the build of n1, and not from a registry.
  pull_policy: never
  restart: unless-stopped
  # A node that stops hands over its leadership and its clients first.
  stop_grace_period: 30s
  environment:
    MESHMQ_SECRET: ${MESHMQ_SECRET:?set it in the file .env}
    MESHMQ_TOKENS: ${MESHMQ_TOKENS:?set it in the file .env}

services:
  n1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command:
      - start
      - --id=n1
      - --listen=0.0.0.0:7101
      - --data=/data
      - &cluster --cluster=n1=ws://n1:7101,n2=ws://n2:7101,n3=ws://n3:7101
    ports: ['127.0.0.1:7101:7101']
    volumes: ['n1:/data']
  n2:
    <<: *node
    command: [start, --id=n2, '--listen=0.0.0.0:7101', --data=/data, *cluster]
    ports: ['127.0.0.1:7102:7101']
    volumes: ['n2:/data']
  n3:
    <<: *node
    command: [start, --id=n3, '--listen=0.0.0.0:7101', --data=/data, *cluster]
    ports: ['127.0.0.1:7103:7101']
    volumes: ['n3:/data']

volumes:
  n1:
  n2:
  n3:
