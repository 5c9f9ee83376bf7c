/** One node with all protocols, the clients of one user and of an operator, and the objects that calls use. */
import { SNS } from '@aws-sdk/client-sns'
import { SQS } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { connect } from '../../../../client/index.ts'
import { RawClient } from '../../../../client/raw/index.ts'
import { WireClient } from '../../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { LoopbackMesh } from '../../../integration/mesh.ts'
import { NO_DELAY } from '../../amqp/rabbit.ts'
import { endpointOf, settingsFor } from '../../sqs/cluster.ts'

const PORT = { listen: '127.0.0.1:0' }
const ALL = ['#']
const ignore = () => {}

/** The names that one run of a call uses. The table in the documentation calls them by these keys. */
export function namesOf(object: string) {
  return {
    object,
    source: `${object}-source`,
    target: `${object}-target`,
    topic: `${object}-topic`,
    group: `${object}.g`,
  }
}
export type Names = ReturnType<typeof namesOf>

export type Clients = Awaited<ReturnType<typeof clientsOf>>

/** Creates something as the operator. */
export type Setup = (root: Clients, names: Names) => Promise<unknown>
/** Makes a call as the user. It rejects if the call is refused. */
export type Run = (user: Clients, names: Names, root: Clients) => Promise<unknown>
/** For each call in the table, what must exist, and how to make the call. */
export type Calls = Readonly<Record<string, readonly [setups: readonly Setup[], run: Run]>>

/** The error of a refusal for which the protocol has no text. */
export const WITHOUT_TEXT = 'refused without a text'

/** A listing counts as refused if it leaves the name out. */
export function listed(answer: unknown, name: string): void {
  if (!JSON.stringify(answer).includes(`${name}"`)) throw new Error(WITHOUT_TEXT)
}

/** Creates the user. With a provider's token, only SQS and SNS log in as that user, since they take no token. */
export async function clientsOf(mesh: LoopbackMesh, user: string, providerToken?: string) {
  const main = `the-token-of-${user}-0123456789`
  const token = providerToken ?? main
  const master = await connect({ servers: mesh.urls, token: 'master', logger: false })
  const { admin } = master
  const key = await admin.generateAccessKey()
  const rights = { read: ALL, write: ALL, configure: ALL, publish: ALL, subscribe: ALL, respond: ALL, admin: true }
  await admin.setUser(user, { tokens: { main }, accessKeys: { [key.id]: true }, rights })
  const node = mesh.node('n1')
  const ports = node.adapterPorts
  const aws = settingsFor(endpointOf(mesh), { accessKeyId: key.id, secretAccessKey: key.secret })
  const sdk = await connect({ servers: mesh.urls, token, logger: false })
  const connection = (await amqp.connect(`amqp://${user}:${token}@127.0.0.1:${ports.amqp}`, NO_DELAY)).on(
    'error',
    ignore,
  )
  const kafka = await WireClient.open(ports.kafka!)
  await kafka.logIn(user, token)
  const newRedis = () =>
    new Redis({
      host: '127.0.0.1',
      port: ports.redis!,
      username: user,
      password: token,
      protocol: 2,
      enableReadyCheck: false,
    } as never)
  const [sqs, sns, redis] = [new SQS(aws), new SNS(aws), newRedis()]
  return {
    sdk,
    raw: RawClient.of(sdk),
    connection,
    kafka,
    sqs,
    sns,
    redis,
    newRedis,
    http: (path: string, init?: RequestInit) =>
      fetch(node.url.replace('ws', 'http') + path, {
        ...init,
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      }),
    async close() {
      for (const each of [sqs, sns]) each.destroy()
      redis.disconnect()
      await Promise.all([connection.close().catch(ignore), kafka.close(), sdk.close(), master.close()])
    },
  }
}

export async function startScene(more: object = {}) {
  const options = {
    ...more,
    amqp: PORT,
    kafka: PORT,
    redis: PORT,
    sqs: PORT,
    tokens: ['master'],
    accessKeySecret: 'k'.repeat(32),
  }
  const mesh = await LoopbackMesh.start(options, 1)
  const [root, user] = [await clientsOf(mesh, 'root'), await clientsOf(mesh, 'ann')]
  const close = async () => {
    await Promise.all([root.close(), user.close()])
    await mesh.close()
  }
  return { mesh, root, user, close }
}

/** A queue with one message. */
export function queueAs(role: keyof Names): Setup {
  return async ({ sdk }, names) => {
    await sdk.queue(names[role]).declare()
    await sdk.queue(names[role]).send('x')
  }
}

export const [queue, target] = [queueAs('object'), queueAs('target')]
/** A stream with the entry 1-1, which is pending in the operator's Redis group `g`. */
export const stream: Setup = ({ redis }, { object }) =>
  redis
    .pipeline()
    .xadd(object, '1-1', 'f', 'v')
    .xgroup('CREATE', object, 'g', 0)
    .xreadgroup('GROUP', 'g', 'c', 'STREAMS', object, '>')
    .exec()

export function exchangeAs(role: keyof Names): Setup {
  return ({ raw }, names) => raw.command({ type: 'declareExchange', exchange: names[role], kind: 'fanout' })
}

/** Describes everything that has one of the names, to show that a refused call has changed nothing. */
export async function stateOf({ raw, redis }: Clients, { object, target, group }: Names): Promise<string> {
  const query = (what: 'queue' | 'stream' | 'exchange' | 'consumerGroups', name: string) =>
    raw.query(what, { name }).catch(() => 'none')
  const answers = await Promise.all([
    ...[object, target, group].map((name) => query('queue', name)),
    ...(['stream', 'exchange', 'consumerGroups'] as const).map((what) => query(what, object)),
    redis.pipeline().get(object).hgetall(object).xinfo('GROUPS', object).pexpiretime(object).exec(),
  ])
  return JSON.stringify(answers)
}
