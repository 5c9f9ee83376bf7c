apiVersion: v2
name: meshmq
description: A meshmq cluster, with the ports for clients of RabbitMQ, Kafka, SQS and Redis
version: 0.9.0-dev
appVersion: 0.9.0-dev
