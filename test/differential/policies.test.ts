/**
 * Makes the same random changes of policies, queues and exchanges on both brokers, through their management APIs. Then
 * it compares the status codes, the policies that each queue has, and where messages end up.
 *
 * Never drawn, because RabbitMQ does not promise one result: equal priorities, and a TTL of 0 with a length limit.
 * The quorum queue gets only one message, since RabbitMQ lets it exceed its length limits. The stream gets none.
 */
import { type ConfirmChannel, connect } from 'amqplib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { callApi } from '../admin/management/api-client.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { freePorts } from '../support/place.ts'
import { Random } from '../support/random.ts'
import { type Rabbitmq, startRabbitmq } from './rabbitmq.ts'
import { seeds } from './seeds.ts'
import { STABLE_LEADER } from './stable-leader.ts'

const HOUR_MS = 3_600_000
const CLASSIC = ['orders.a', 'orders.b', 'Jobs 1é']
const QUORUM = 'orders.q'
const TYPES = { ...Object.fromEntries(CLASSIC.map((name) => [name, 'classic'])), [QUORUM]: 'quorum', log: 'stream' }
const EXCHANGES = ['orders.x', 'events']
/** Each of these is a fanout exchange with a queue of the same name. No drawn policy applies to them. */
const SINKS = ['sink1', 'sink2']
const PATTERNS = ['', '.*', '^orders\\.', '[ab]$', '^(?!orders)', '(?i)^jobs \\d..$', 'g|\\.q', '^\\w+$']
const TARGETS = ['all', 'all', 'all', 'queues', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges']
const POLL = { timeout: 60_000 }

/** A request to the management API. `~` in its path stands for the virtual host. */
type Request = readonly [method: string, path: string, body?: object]

interface Broker {
  readonly url: string
  readonly amqpPort: number
}

let rabbitmq: Rabbitmq
let mesh: LoopbackMesh
let brokers: { readonly theirs: Broker; readonly ours: Broker }

beforeAll(async () => {
  const ports = await freePorts(4)
  rabbitmq = await startRabbitmq(ports, ['/'])
  mesh = await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' }, ...STABLE_LEADER })
  brokers = {
    theirs: { url: `http://127.0.0.1:${ports[3]}`, amqpPort: rabbitmq.port },
    ours: { url: mesh.url('n1'), amqpPort: mesh.node('n1').amqpPort! },
  }
}, 360_000)

afterAll(() => Promise.all([rabbitmq?.close(), mesh?.close()]))

it.for(seeds(100))('policies apply as in RabbitMQ, seed %i', { timeout: 900_000 }, async (seed) => {
  const { theirs, ours } = brokers
  const vhost = `policies${seed}`
  const call = (broker: Broker, [method, path, body]: Request) =>
    callApi(broker.url, path.replace('~', vhost), { method, body, headers: { 'Content-Type': 'application/json' } })
  const requests = drawRequests(new Random(seed))
  const script = requests.map((request) => JSON.stringify(request)).join('\n')
  for (const request of requests) {
    const [expected, actual] = await Promise.all([call(theirs, request), call(ours, request)])
    expect(actual.status, JSON.stringify([request, expected.body, actual.body])).toBe(expected.status)
  }

  const policiesOf = async (broker: Broker) => {
    const paths = [
      ...Object.keys(TYPES).map((name) => pathOf('queues', name)),
      ...EXCHANGES.map((name) => pathOf('exchanges', name)),
    ]
    const rows = await Promise.all(paths.map((path) => call(broker, ['GET', path])))
    return rows.map(({ body: { name, durable, policy, operator_policy, effective_policy_definition: definition } }) => {
      return [name, durable, policy || undefined, operator_policy || undefined, { ...definition }]
    })
  }
  // RabbitMQ takes these fields from its statistics, which lag behind.
  await expect.poll(() => policiesOf(theirs), { ...POLL, message: script }).toEqual(await policiesOf(ours))

  const connections = await Promise.all(
    [theirs, ours].map(({ amqpPort }) => connect(`amqp://127.0.0.1:${amqpPort}/${vhost}`)),
  )
  const [reference, channel] = await Promise.all(connections.map((each) => each.createConfirmChannel()))
  expect(await exercise(channel!), script).toEqual(await exercise(reference!))
  const quorum = await call(ours, ['GET', pathOf('queues', QUORUM)])
  if (quorum.body.effective_policy_definition['message-ttl'] !== 0) {
    expect(await countDeliveries(channel!), script).toBe(await countDeliveries(reference!))
  }
  // RabbitMQ forwards dead letters asynchronously.
  const arrived: string[] = []
  const collect = async () => (arrived.push(...(await drain(reference!, SINKS))) ? arrived.sort() : [])
  await expect.poll(collect, { ...POLL, message: script }).toEqual((await drain(channel!, SINKS)).sort())
  await Promise.all(connections.map((each) => each.close()))
  await Promise.all([theirs, ours].map((broker) => call(broker, ['DELETE', 'vhosts/~'])))
})

function drawRequests(random: Random): Request[] {
  const expiresAtOnce = random.chance(0.2)
  const maybe = (chance: number, key: string, ...values: unknown[]) =>
    random.chance(chance) ? { [key]: random.pick(values) } : {}
  const limits = (prefix: string) => ({
    ...maybe(0.3, `${prefix}message-ttl`, HOUR_MS, expiresAtOnce ? 0 : 2 * HOUR_MS),
    ...maybe(expiresAtOnce ? 0 : 0.5, `${prefix}max-length`, 1, 2, 3),
    ...maybe(expiresAtOnce ? 0 : 0.3, `${prefix}max-length-bytes`, 15, 25),
    ...maybe(0.3, `${prefix}overflow`, 'drop-head', 'reject-publish', 'reject-publish-dlx'),
  })
  const policy = (): Request => {
    const [kind, priority] = [random.pick(['policies', 'policies', 'operator-policies']), random.below(4)]
    if (random.chance(0.2)) return ['DELETE', `${kind}/~/p${priority}`]
    const forwarding = kind === 'policies' ? 1 : 0.03
    const ofQueues = {
      ...limits(''),
      ...maybe(0.3, 'delivery-limit', -1, 3, 5),
      ...maybe(0.1, 'queue-mode', 'lazy'),
      ...maybe(0.03, 'expires', 0, HOUR_MS),
      ...maybe(0.5 * forwarding, 'dead-letter-exchange', ...SINKS, ''),
      ...maybe(0.4 * forwarding, 'dead-letter-routing-key', ...SINKS),
    }
    const ofStreams = { ...maybe(0.5 * forwarding, 'max-age', '1D'), ...maybe(0.5, 'max-length-bytes', 1e6, 2e6) }
    const definition = {
      ...(random.chance(0.2) ? ofStreams : ofQueues),
      ...maybe(0.3 * forwarding, 'alternate-exchange', ...SINKS),
    }
    const fields = { pattern: random.pick(PATTERNS), 'apply-to': random.pick(TARGETS), priority, definition }
    return ['PUT', `${kind}/~/p${priority}`, fields]
  }
  const queues = Object.entries(TYPES).map(([name, type]): Request => {
    const route = random.chance(0.3) && {
      'x-dead-letter-exchange': random.pick(SINKS),
      ...maybe(0.5, 'x-dead-letter-routing-key', 'own'),
    }
    const table =
      type === 'classic'
        ? { ...(random.chance(0.6) && limits('x-')), ...route }
        : { 'x-queue-type': type, ...maybe(type === 'quorum' ? 0.4 : 0, 'x-delivery-limit', -1, 4) }
    return [
      'PUT',
      pathOf('queues', name),
      { ...(type === 'classic' ? maybe(0.5, 'durable', true) : { durable: true }), arguments: table },
    ]
  })
  const exchanges = EXCHANGES.map((name): Request => {
    return ['PUT', pathOf('exchanges', name), { type: 'direct', arguments: maybe(0.3, 'alternate-exchange', ...SINKS) }]
  })
  const exempt = { pattern: '^sink', priority: 9, definition: { expires: HOUR_MS } }
  const setup = SINKS.flatMap((name): Request[] => [
    ['PUT', pathOf('exchanges', name), { type: 'fanout' }],
    ['PUT', pathOf('queues', name), { durable: true }],
    ['POST', `bindings/~/e/${name}/q/${name}`, {}],
  ])
  const policies = () => Array.from({ length: 1 + random.below(5) }, policy)
  // Policies are set both before and after the declarations, and must not make a repeated declaration fail.
  return [
    ['PUT', 'vhosts/~'],
    ['PUT', 'policies/~/sinks', exempt],
    ['PUT', 'operator-policies/~/sinks', exempt],
    ...[...setup, ...policies(), ...queues, ...exchanges, ...policies(), ...queues, ...exchanges],
  ]
}

function pathOf(kind: string, name: string): string {
  return `${kind}/~/${encodeURIComponent(name)}`
}

/** Publishes to each classic queue and each exchange, and rejects a message. Returns the confirms and what is left. */
async function exercise(channel: ConfirmChannel): Promise<string[]> {
  const publish = (exchange: string, key: string, body: string) =>
    new Promise<string>((resolve) => {
      channel.publish(exchange, key, Buffer.from(body.padEnd(10)), {}, (error) =>
        resolve(`${body} ${error ? 'nack' : 'ack'}`),
      )
    })
  const results: string[] = []
  for (const [i, queue] of CLASSIC.entries()) {
    for (let number = 0; number < 4; number++) results.push(await publish('', queue, `${i}.${number}`))
    const message = await channel.get(queue)
    if (message !== false) channel.reject(message, false)
    results.push(...(await drain(channel, [queue])))
  }
  for (const exchange of EXCHANGES) results.push(await publish(exchange, 'key', exchange))
  return results
}

/** Requeues a message of the quorum queue until its delivery limit is reached, or ten times. */
async function countDeliveries(channel: ConfirmChannel): Promise<number> {
  channel.sendToQueue(QUORUM, Buffer.from('retried'))
  await channel.waitForConfirms()
  for (let count = 0; count < 10; count++) {
    const message = await channel.get(QUORUM)
    if (message === false) return count
    channel.nack(message)
  }
  return 10
}

async function drain(channel: ConfirmChannel, queues: readonly string[]): Promise<string[]> {
  const messages: string[] = []
  for (const queue of queues) {
    for (
      let message = await channel.get(queue, { noAck: true });
      message;
      message = await channel.get(queue, { noAck: true })
    ) {
      const { content, fields, properties } = message
      messages.push(
        [queue, content, fields.exchange, fields.routingKey, properties.headers?.['x-first-death-reason']].join(' '),
      )
    }
  }
  return messages
}
