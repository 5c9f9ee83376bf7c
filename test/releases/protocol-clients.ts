/** A real client for each adapter of one node. They need no test runner, since the scripts that write a release's data use them too. */
import process from 'node:process'
import { SNS } from '@aws-sdk/client-sns'
import { SQS } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import kafkajs from 'kafkajs'
import type { AccessKey } from '../../client/index.ts'

process.env.AWS_EC2_METADATA_DISABLED = 'true'
process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true'
process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'

export const TOKEN = 'the-token-of-the-operators'
export const ACCESS_KEY_SECRET = 'the-secret-from-which-access-keys-derive'
export const SECRET = 'the-secret-of-the-members-of-the-cluster'
export const ADAPTERS = ['amqp', 'kafka', 'sqs', 'redis'] as const

export type AdapterPorts = Partial<Record<(typeof ADAPTERS)[number], number>>
export type ProtocolClients = Awaited<ReturnType<typeof connectProtocols>>

/** The node options that open all adapters. The system chooses the ports that are not given. */
export function adapterOptions(ports: AdapterPorts = {}) {
  return Object.fromEntries(ADAPTERS.map((name) => [name, { listen: `127.0.0.1:${ports[name] ?? 0}` }]))
}

/** Like `adapterOptions`. Members of Kafka's consumer protocol then stay in their groups without heartbeats. */
export function patientAdapterOptions(ports: AdapterPorts = {}) {
  const options = adapterOptions(ports)
  return { ...options, kafka: { ...options.kafka!, consumerSessionTimeoutMs: 1_800_000 } }
}

export async function withRedis<Result>(ports: AdapterPorts, use: (redis: Redis) => Promise<Result>): Promise<Result> {
  const redis = new Redis({ host: '127.0.0.1', port: ports.redis!, password: TOKEN })
  return use(redis).finally(() => redis.disconnect())
}

export async function connectProtocols(ports: AdapterPorts, key: AccessKey) {
  const aws = {
    endpoint: `http://127.0.0.1:${ports.sqs}`,
    region: 'eu-west-1',
    credentials: { accessKeyId: key.id, secretAccessKey: key.secret },
    useQueueUrlAsEndpoint: false,
  }
  const [sqs, sns] = [new SQS(aws), new SNS(aws)]
  const redis = new Redis({ host: '127.0.0.1', port: ports.redis!, password: TOKEN })
  const kafka = new kafkajs.Kafka({
    brokers: [`127.0.0.1:${ports.kafka}`],
    sasl: { mechanism: 'plain', username: 'any', password: TOKEN },
    logLevel: kafkajs.logLevel.NOTHING,
  })
  const kafkaAdmin = kafka.admin()
  await kafkaAdmin.connect()
  const connection = await amqp.connect(`amqp://any:${TOKEN}@127.0.0.1:${ports.amqp}/shop`)
  const channel = await connection.createConfirmChannel()
  const close = async () => {
    for (const client of [sqs, sns]) client.destroy()
    redis.disconnect()
    await Promise.all([kafkaAdmin.disconnect(), connection.close()])
  }
  return { sqs, sns, redis, kafka, kafkaAdmin, channel, close }
}
