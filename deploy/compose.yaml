# Three nodes on one machine, each with a volume of its own, and a load balancer for the clients of RabbitMQ, Kafka,
# SQS and Redis. The file .env beside this one holds the settings:
#
#     MESHMQ_SECRET=…               # a long random string: openssl rand -hex 32
#     MESHMQ_SECOND_SECRET=…        # only while you rotate the secret
#     MESHMQ_TOKENS=…               # the tokens with which clients log in, as long and random
#     MESHMQ_ACCESS_KEY_SECRET=…    # only for SQS and SNS: another long random string
#     KAFKA_ADVERTISE=host:9092     # only if Kafka's clients reach the published port under another name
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
    MESHMQ_SECOND_SECRET: ${MESHMQ_SECOND_SECRET:-}
    MESHMQ_TOKENS: ${MESHMQ_TOKENS:?set it in the file .env}
    MESHMQ_ACCESS_KEY_SECRET: ${MESHMQ_ACCESS_KEY_SECRET:-}

services:
  n1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command:
      - start
      - --id=n1
      - &listen --listen=0.0.0.0:7101
      - &data --data=/data
      - &cluster --cluster=n1=ws://n1:7101,n2=ws://n2:7101,n3=ws://n3:7101
      - &amqp --amqp=0.0.0.0:5672
      - &kafka --kafka=0.0.0.0:9092
      # Kafka's clients connect to the address that the nodes advertise: that of the balancer, as the clients see it.
      # Containers use the first Kafka port. The host's port 9092 leads to the second.
      - &advertise --kafka-advertise=balancer:9092
      - &external --kafka-external=0.0.0.0:19092
      - &published --kafka-external-advertise=${KAFKA_ADVERTISE:-127.0.0.1:9092}
      - &sqs --sqs=0.0.0.0:9324
      - &redis --redis=0.0.0.0:6379
    ports: ['127.0.0.1:7101:7101']
    volumes: ['n1:/data']
  n2:
    <<: *node
    command: [start, --id=n2, *listen, *data, *cluster, *amqp, *kafka, *advertise, *external, *published, *sqs, *redis]
    ports: ['127.0.0.1:7102:7101']
    volumes: ['n2:/data']
  n3:
    <<: *node
    command: [start, --id=n3, *listen, *data, *cluster, *amqp, *kafka, *advertise, *external, *published, *sqs, *redis]
    ports: ['127.0.0.1:7103:7101']
    volumes: ['n3:/data']
  balancer:
    image: haproxy:lts
    restart: unless-stopped
    environment: { MESHMQ_N1: n1, MESHMQ_N2: n2, MESHMQ_N3: n3 }
    ports: ['127.0.0.1:5672:5672', '127.0.0.1:9092:19092', '127.0.0.1:9324:9324', '127.0.0.1:6379:6379']
    volumes: ['./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro']

volumes:
  n1:
  n2:
  n3:
