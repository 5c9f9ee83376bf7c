/** The environment in which a user's commands find the run's cluster. */
import process from 'node:process'
import type { RunCluster } from '../run/run-cluster.ts'

/** These belong to the user's other clusters. Their logins would fail here. */
const FOREIGN = ['MESHMQ_CONTEXT', 'MESHMQ_USER', 'MESHMQ_PASSWORD', 'MESHMQ_TLS_CA']

/** `directory` is for the commands' own files. Every address is that of a proxy, so faults of links affect it. */
export function environmentOf(
  { connectOptions, adapterUrls }: Pick<RunCluster, 'connectOptions' | 'adapterUrls'>,
  directory: string,
): NodeJS.ProcessEnv {
  const { amqp = [], kafka = [], redis = [], sqs = [] } = adapterUrls
  return {
    ...process.env,
    ...Object.fromEntries(FOREIGN.map((name) => [name, undefined])),
    MESHMQ_SERVERS: [connectOptions.servers].flat().join(),
    MESHMQ_TOKEN: connectOptions.token as string | undefined,
    MESHMQ_AMQP_URLS: amqp.join(),
    MESHMQ_KAFKA_BROKERS: kafka.map((url) => new URL(url).host).join(),
    MESHMQ_REDIS_URLS: redis.join(),
    MESHMQ_SQS_ENDPOINTS: sqs.map((url) => `http://${new URL(url).host}`).join(),
    MESHMQ_RUN_DIR: directory,
  }
}
