/** Looks for the confirmed messages: in the streams while the faults go on, and everywhere on the healed cluster. */
import { Violation } from '../../simulation/violation.ts'
import type { CheckContext } from '../final-checks/context.ts'
import { checkTable } from './compaction.ts'
import { checkReadable, type History, type Written } from './history.ts'
import { groupPosition, readWithKafka, TRANSACTION_TIMEOUT_MS, useTopics } from './kafka.ts'
import { checkLink, OFFLOADED } from './offloading.ts'
import { consumeGroup, createGroup, readWithRedis, SHORT_TTL_MS } from './redis.ts'
import { actorOf, type Context, EVENTS, JOBS, type Role, STREAMS } from './role.ts'
import { MAIL, readWithSdk } from './sdk.ts'
import { VISIBILITY_SECONDS_MAX } from './sqs.ts'
import { checkTimelines } from './timelines.ts'

const readers = { kafka: readWithKafka, redis: readWithRedis, sdk: readWithSdk }
type Protocol = keyof typeof readers
const protocols = Object.keys(readers) as Protocol[]

/** After this time no transaction is open, no message is in flight, and the short TTLs are over. */
const SETTLED_MS = 1_000 + Math.max(TRANSACTION_TIMEOUT_MS, 1_000 * VISIBILITY_SECONDS_MAX, SHORT_TTL_MS)
const AUDIT_MS = 60_000
const PAGE_MESSAGES = 1_000

async function readStream(context: Context, protocol: Protocol, stream: string, mustBeComplete: boolean) {
  const { history, name } = context
  const expected = history.confirmed(stream)
  const read = await readers[protocol](context, stream)
  history.checkOrder(stream, `${name} (${protocol})`, read)
  if (mustBeComplete) checkReadable(`${name} (${protocol})`, expected, read)
  return read
}

export const streamReader: Role = (context) => async () => {
  const { history, random } = context
  const protocol = random.pick(protocols)
  // XRANGE ends before an open transaction.
  const mustBeComplete = protocol !== 'redis'
  await readStream(context, protocol, random.pick(STREAMS), mustBeComplete)
  history.counts.streamReads++
}

export async function audit(history: History, cluster: CheckContext): Promise<void> {
  const { random, run, leader } = cluster
  await run(SETTLED_MS)
  // A read may be the first to meet the damage in a node's log. That node then exits, as it should.
  const nodes = cluster.nodes.filter(({ disk }) => !disk.isCorrupt)
  const { machine } = leader()!.replica
  const existing = (names: Iterable<string>) => [...names].filter((name) => machine.queues.kindOf(name) !== undefined)
  const unexpired = existing(history.expiring)
  if (unexpired.length > 0) throw new Violation('a key expires', unexpired.join(' '))
  const found: Written[] = []
  const isOffloading = history.confirmed(OFFLOADED).length > 0
  for (const { id, release } of nodes) {
    await runAt(cluster, history, `streams-${id}`, id, async (context) => {
      const served: Protocol[] = release === 'released' ? ['sdk'] : protocols
      if (served.includes('kafka')) for (const topic of history.tables.keys()) await checkTable(context, topic)
      for (const stream of existing([...STREAMS, ...history.streams])) {
        const able = served.filter((protocol) => protocol !== 'redis' || !history.values.has(stream))
        for (const protocol of STREAMS.includes(stream) ? able : [random.pick(able)]) {
          found.push(...(await readStream(context, protocol, stream, true)))
        }
      }
      if (isOffloading) found.push(...(await readStream(context, 'sdk', OFFLOADED, true)))
    })
  }
  const { id, release } = random.pick(nodes)
  if (isOffloading) {
    await runAt(cluster, history, 'link', id, async (context) =>
      checkLink(context, await readStream(context, 'sdk', OFFLOADED, true)),
    )
  }
  await runAt(cluster, history, 'audit', id, async (context) => {
    const queues = existing([JOBS, ...history.queues, 'meshmq.dead-letters'])
    for (const queue of queues) found.push(...(await drainQueue(context, queue)))
    if (release !== 'released') await drainGroups(context)
  })
  for (const { id } of nodes.filter(({ release }) => release !== 'released')) {
    const { areClocksRight } = cluster.shared
    await runAt(cluster, history, `timelines-${id}`, id, (context) => checkTimelines(context, areClocksRight))
  }
  checkReadable('the healed cluster', history.confirmed(), found)
  history.checkAtomicity()
  history.counts.audited = history.confirmed().length
  await cluster.conclude()
}

/**
 * Runs `work` once, in a new client of this node. No call may fail, unless segments were damaged: a read that is the first
 * to meet the damage fails while the node fetches the pages, and `work` is then repeated.
 */
async function runAt(
  { workload, run }: CheckContext,
  history: History,
  name: string,
  node: string,
  work: (context: Context) => Promise<void>,
) {
  let isDone = false
  const role: Role = (context) => async () => {
    await work(context)
    isDone = true
  }
  const fail = ({ message }: Error) => {
    throw new Violation('a healed cluster serves every protocol', `${name} at ${node}: ${message}`)
  }
  const onFailure = history.counts.damagedSegments > 0 && name !== 'audit' ? () => {} : fail
  workload.startGuest(name, actorOf(role, history, { everyMs: 1, isActive: () => !isDone, servers: [node], onFailure }))
  await run(AUDIT_MS, () => isDone)
  if (!isDone) fail(new Error('it has not finished'))
}

async function drainQueue({ name: client, sdk, history, sleep }: Context, name: string): Promise<Written[]> {
  const queue = sdk.queue(name)
  const drained: Written[] = []
  // Otherwise a list is deleted once it is empty.
  if (!name.startsWith('meshmq.')) await queue.declare()
  for (;;) {
    const { ready, unsettled, delayed } = await queue.stats({ consistent: true })
    if (ready + unsettled + delayed === 0) return drained
    const deliveries = await queue.receive({ max: PAGE_MESSAGES, waitMs: 0 })
    for (const { id, body, timestamp } of deliveries) {
      const message = history.receive(body, history.time)
      if (message.target === MAIL && name !== MAIL) {
        throw new Violation('a dead letter reaches its stream', `${message.id} is in ${name}`)
      }
      // A second copy, also in another queue, is a violation.
      history.removed(message)
      history.saw(id, message, { timestamp, ackedBy: { name: client, queue: name } })
      drained.push(message)
    }
    await Promise.all(deliveries.map((delivery) => delivery.ack()))
    if (deliveries.length === 0) await sleep(500)
  }
}

/** Each group must still deliver the messages that its members have not processed. */
async function drainGroups(context: Context): Promise<void> {
  const { history } = context
  await useTopics(context, [EVENTS])
  const unread = await readWithKafka(context, EVENTS, await groupPosition(context))
  checkReadable("Kafka's group", history.confirmed(EVENTS), [...history.consumed.kafka, ...unread])
  await createGroup(context)
  for (const kind of ['new', 'pending'] as const) while ((await consumeGroup(context, kind, PAGE_MESSAGES)) > 0);
  checkReadable("Redis's group", history.confirmed(EVENTS), history.consumed.redis)
}
