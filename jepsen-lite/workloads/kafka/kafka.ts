/**
 * Topics with small segments and a compacted one, through Kafka's protocol. Each process produces with and without
 * idempotence, commits and aborts transactions, and reads at all nodes. One topic is also used through the SDK and
 * Redis (sharer.ts). check/kafka/ checks the history.
 *
 * Each slot has one transactional id and one group. A transaction commits its own number as the group's offset, so an
 * offset tells which transaction has stored it.
 */
import { checkKafka } from '../../check/kafka/check.ts'
import {
  type Batch,
  type BatchResult,
  COMPACTED,
  Code,
  outcomeOf,
  PARTITIONS,
  SHARED,
  TOPICS,
} from '../../check/kafka/model.ts'
import type { Completion, Json, Operation } from '../../history.ts'
import type { Random } from '../../random.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../../workload.ts'
import { Connections } from './connections.ts'
import { Consumer, LOOKUPS, type Source } from './consumer.ts'
import { Producer, producePlain, type TransactionPlan, type Writes } from './producer.ts'
import { Sharer } from './sharer.ts'

const SEGMENT_BYTES = [16_384, 32_768, 65_536]
/** The cleaner runs about once a second, so that faults often hit a compaction in progress. */
const COMPACTED_CONFIGS = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '500' }
const BATCHES_MAX = 3
const RECORDS_MAX = 4
const FETCH_BYTES = 8_192
const REPLAY_BYTES = 512 * 1024
/** How far before the known end a fetch of recent records begins, at most. */
const RECENT_MAX = 20
const SETUP_MS = 30_000
/** How long one drain operation reads. The next drain operation continues where it stopped. */
const DRAIN_TIMEOUT_MS = 10_000
const NO_RESPONSE: Completion = { type: 'fail', error: 'NoResponse: the node has given an error, or no response' }

export const kafka: Workload = {
  name: 'kafka',
  about: "Kafka's protocol: idempotent producers that resend at other nodes, transactions with offsets, and fetches",
  concurrency: 5,
  rate: 50,
  minSuccesses: { produce: 60, commit: 15, abort: 5, records: 20, end: 5, committed: 5, create: 2 },
  livenessOperation: 'produce',
  needsSockets: true,
  // Each node gets a port of its own.
  nodeOptions: { kafka: { listen: '127.0.0.1:0' }, redis: { listen: '127.0.0.1:0' } },

  async setup({ client, random, adapterUrls }) {
    const connections = new Connections(adapterUrls?.kafka ?? [], 0)
    try {
      for (const [name, partitions] of Object.entries(TOPICS)) {
        const configs = name === COMPACTED ? COMPACTED_CONFIGS : {}
        if (!(await createTopic(connections, SETUP_MS, name, partitions, configs))) {
          throw new Error(`the topic ${name} could not be created`)
        }
        // Kafka's `segment.bytes` does not set the size of the files.
        await client.stream(name).declare({ retention: 'forever', segmentBytes: random.pick(SEGMENT_BYTES) })
      }
    } finally {
      await connections.close()
    }
  },

  generator,

  open: async (context) => new KafkaClient(context),

  check: checkKafka,
}

function groupOf(slot: number): string {
  return `group-${slot}`
}

function generator({ random, concurrency }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => {
    return { rng: random.fork(`slot ${slot}`), records: 0, done: 0 }
  })
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      const number = ++state.done
      const batchOf = (partition: string): Batch => {
        const length = rng.between(1, RECORDS_MAX)
        return { partition, ids: Array.from({ length }, () => slot + concurrency * state.records++) }
      }
      const writesOf = (partitions: readonly string[]) => {
        return { batches: partitions.map(batchOf), isImpatient: rng.chance(0.1), isResent: rng.chance(0.15) }
      }
      const partition = rng.pick(PARTITIONS)
      const count = rng.between(1, BATCHES_MAX)
      if (rng.chance(0.1)) return { f: 'produce', value: { ...writesOf([partition]), isPlain: true } }
      if (rng.chance(0.3)) return { f: 'produce', value: writesOf(Array.from({ length: count }, () => partition)) }
      if (rng.chance(0.7)) return drawRead(rng, partition, groupOf(rng.below(concurrency)), `new-${slot}-${number}`)
      const end = rng.chance(0.65) ? 'commit' : rng.chance(0.8) ? 'abort' : 'abandon'
      const writes = writesOf(Array.from({ length: count }, () => rng.pick(PARTITIONS)))
      return {
        f: end === 'commit' ? end : 'abort',
        value: { ...writes, group: groupOf(slot), offset: number, end, hasDelayedEnd: number % 2 === 0 },
      }
    },
    drain: (slot): Operation[] => [
      { f: 'drain', value: { node: slot, isCommitted: slot % 2 === 0 } },
      { f: 'committed', value: { group: groupOf(slot), away: 0 } },
    ],
  }
}

/** Draws a read operation. Its field `away` selects the node to ask, counted from the process's current node. */
function drawRead(rng: Random, partition: string, group: string, topic: string): Operation {
  const away = rng.pick([0, 0, 1, 2])
  if (rng.chance(0.08)) return { f: 'create', value: { topic, away: 1, request: rng.pick(Object.keys(LOOKUPS)) } }
  if (rng.chance(0.12)) {
    return { f: rng.pick(['read', 'read', 'group', 'bind', 'delete']), value: { partition: SHARED, share: rng.next() } }
  }
  if (rng.chance(0.15)) return { f: 'end', value: { partition, away } }
  if (rng.chance(0.25)) return { f: 'committed', value: { group, away } }
  const from: Record<string, number> = rng.chance(0.3)
    ? { share: rng.next() }
    : { back: rng.chance(0.3) ? 0 : rng.below(RECENT_MAX) }
  return { f: 'fetch', value: { partition, away, isCommitted: rng.chance(0.7), ...from } }
}

/** The fields of all operations. Each has only some of them. */
type Fields = TransactionPlan &
  Source & {
    readonly isPlain?: boolean
    readonly away?: number
    /** Where a fetch begins: at the fraction `share` of the known offsets, or `back` offsets before their end. */
    readonly share?: number
    readonly back?: number
    readonly topic: string
    readonly request: keyof typeof LOOKUPS
  }

class KafkaClient implements WorkloadClient {
  readonly #connections: Connections
  readonly #consumer: Consumer
  readonly #sharer: Sharer
  readonly #idempotent: Producer
  readonly #transactional: Producer
  /** How far the drain has read each partition. */
  readonly #replayed = new Map<string, number>()

  constructor(context: ClientContext) {
    this.#connections = new Connections(context.adapterUrls?.kafka ?? [], context.process)
    this.#consumer = new Consumer(this.#connections, context)
    this.#sharer = new Sharer(context)
    this.#idempotent = new Producer(this.#connections)
    this.#transactional = new Producer(this.#connections, `producer-${context.slot}`, context.slot % 2 === 0)
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const given = value as unknown as Fields
    const { partition, group, away = 0, share = 1, back = 0 } = given
    const consumer = this.#consumer
    const node = this.#connections.node + away
    const completed = (name: string, result: number | undefined): Completion =>
      result === undefined ? NO_RESPONSE : { type: 'ok', value: { ...(value as object), [name]: result } }
    switch (f) {
      case 'produce':
        return this.#produce(given)
      case 'commit':
      case 'abort':
        return this.#transact(given)
      case 'fetch': {
        const from = Math.max(0, Math.floor(share * consumer.knownEnd(partition)) - back)
        return completed('next', await consumer.fetch({ ...given, node }, from, FETCH_BYTES))
      }
      case 'read':
      case 'group':
        return this.#sharer[f](Math.floor(share * consumer.knownEnd(partition)))
      case 'bind':
        return this.#sharer.bind()
      case 'delete':
        return this.#sharer.delete(share)
      case 'end':
        return completed('end', await consumer.end(node, partition))
      case 'committed':
        return completed('found', await consumer.committed(node, group))
      case 'create':
        return this.#create(given)
      default:
        return this.#replay(given)
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#connections.close(), this.#sharer.close()])
  }

  async #produce(writes: Fields): Promise<Completion> {
    if (!writes.isPlain && !(await this.#idempotent.prepare())) return NO_RESPONSE
    const results = await (writes.isPlain ? producePlain(this.#connections, writes) : this.#idempotent.produce(writes))
    const outcomes = results.map(outcomeOf)
    const type = outcomes.includes('info') ? 'info' : outcomes.includes('ok') ? 'ok' : 'fail'
    return this.#written(type, writes, results)
  }

  /**
   * Runs one transaction. Like an application, it first fetches the group's offset, which shows whether the previous
   * transaction committed.
   */
  async #transact(plan: TransactionPlan): Promise<Completion> {
    if (!(await this.#transactional.prepare())) return NO_RESPONSE
    const found = await this.#consumer.committed(this.#connections.node, plan.group)
    if (found === undefined) return NO_RESPONSE
    const { type, results, ...more } = await this.#transactional.transact(plan)
    return this.#written(type, plan, results, { found, ...more })
  }

  #written(type: Completion['type'], { batches }: Writes, results: readonly BatchResult[], more = {}): Completion {
    for (const [i, { partition, ids }] of batches.entries()) {
      for (const offset of results[i]!.offsets) this.#consumer.learnEnd(partition, offset + ids.length)
    }
    const error = `${type === 'info' ? 'Unknown' : 'NotDone'}: the codes of the batches are ${JSON.stringify(results.map(({ codes }) => codes))}`
    return { type, value: { results, ...more }, ...(type !== 'ok' && { error }) }
  }

  /** Creates a topic through one node, and immediately looks it up through another node. */
  async #create({ topic, request, away = 0 }: Fields): Promise<Completion> {
    const connections = this.#connections
    const isFound =
      (await createTopic(connections, 0, topic)) &&
      (await this.#consumer.finds(connections.node + away, request, topic))
    await connections.at(connections.node, (client) => client.call('DeleteTopics', { topics: [{ name: topic }] }))
    return isFound ? { type: 'ok' } : NO_RESPONSE
  }

  /** Reads all partitions from their first offsets to their ends. It waits for open transactions to time out. */
  async #replay({ node, isCommitted }: Source): Promise<Completion> {
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    const ends: Record<string, Json> = {}
    for (const partition of PARTITIONS) {
      const end = await this.#consumer.end(node, partition)
      if (end === undefined) return NO_RESPONSE
      for (let offset = this.#replayed.get(partition) ?? 0; offset < end;) {
        if (performance.now() > lateMs) return { type: 'fail', error: `NotRead: ${partition} from ${offset} to ${end}` }
        const next = await this.#consumer.fetch({ node, partition, isCommitted }, offset, REPLAY_BYTES)
        if (next === undefined) return NO_RESPONSE
        this.#replayed.set(partition, next)
        offset = next
      }
      ends[partition] = end
    }
    return { type: 'ok', value: { ends } }
  }
}

/** Tries to create a topic, and resolves with true if the topic then exists. */
async function createTopic(
  connections: Connections,
  retryMs: number,
  ...topic: [name: string, partitions?: number, configs?: Record<string, string>]
): Promise<boolean> {
  let exists = false
  await connections.retry(performance.now() + retryMs, async (node) => {
    const code = await connections.at(node, async (client) => (await client.createTopic(...topic)).errorCode)
    exists = code === Code.none || code === Code.topicAlreadyExists
    return exists
  })
  return exists
}
