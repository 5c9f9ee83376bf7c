apiVersion: v2
name: meshmq
description: A meshmq cluster, with the ports for clients of RabbitMQ, Kafka, SQS and Redis
version: 0.9.0-dev
appVersion: 0.9.0-dev
# The suffix admits the versions of cloud providers, such as 1.34.1-eks-1.
kubeVersion: '>=1.34.0-0'
