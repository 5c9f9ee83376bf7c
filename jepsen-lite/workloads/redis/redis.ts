/**
 * A stream with a consumer group, a list and two counters, through Redis's protocol. A transaction adds one message to
 * both the stream and the list, and increments a counter of its own. Some increments are scripts that need a long
 * attempt, and block all nodes. No command is ever sent twice. check/redis/ checks the history.
 */
import { fields } from '../../check/operations.ts'
import { checkRedis, type EntryRow } from '../../check/redis/check.ts'
import { LIST, STREAM } from '../../check/redis/receipts.ts'
import type { Completion, Json, Operation } from '../../history.ts'
import type { Random } from '../../random.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../../workload.ts'
import { DRAIN } from '../draining.ts'
import { padded } from '../padding.ts'
import { slotsOf } from '../slots.ts'
import { Connections, loadIoredis, type Redis, transact } from './connections.ts'
import { type Entry, GROUP, inspectText, type ReceivePlan, Receiver } from './receiver.ts'

const COUNTER = 'counter'
const TRANSACTIONS = 'transactions'
const QUEUES = [STREAM, LIST] as const
const OTHER_OPERATIONS = ['xadd', 'xadd', 'lpush', 'multi', 'multi', 'incr', 'incr', 'get', 'get']
/** The share of the increments that are long scripts: one in about four seconds. */
const LONG_SHARE = 0.02
/** Each round exceeds a short attempt. It ends with a write, so that a reduced attempt can finish the script too. */
const LONG_INCREMENT = `local count = redis.call('INCR', KEYS[1])
  for round = 1, tonumber(ARGV[1]) do for i = 1, 6000000 do end redis.call('INCRBY', KEYS[1], 0) end
  return count`
const LONG_ROUNDS = [1, 5, 15]
/** Small segments make ranges and claims read sealed entries. */
const SEGMENT_BYTES = 32_768
const RECEIVE_MAX = 10
const PAGE_ENTRIES = 200
const SETUP_MS = 30_000
/** How long one drain keeps receiving. */
const DRAIN_TIMEOUT_MS = 10_000
const REPLAY: Operation = { f: 'replay', value: null }

export const redis: Workload = {
  name: 'redis',
  about:
    "Redis's protocol: a stream with a group, a reliable queue, MULTI, counters and long scripts (needs the package ioredis)",
  concurrency: 8,
  rate: 120,
  minSuccesses: { xadd: 40, lpush: 20, multi: 40, incr: 40, get: 40, receive: 200, settled: 100 },
  livenessOperation: 'receive',
  needsSockets: true,
  // Each node gets a port of its own.
  nodeOptions: { redis: { listen: '127.0.0.1:0' } },

  async setup({ client, adapterUrls }) {
    const connections = new Connections(await loadIoredis(), adapterUrls?.redis ?? [], 0)
    await client.stream(STREAM).declare({ retention: 'forever', segmentBytes: SEGMENT_BYTES })
    const lateMs = performance.now() + SETUP_MS
    try {
      for (;;) {
        const created = await connections.call((node) => node.xgroup('CREATE', STREAM, GROUP, '0'))
        if (created.type === 'ok' || created.error.startsWith('BUSYGROUP')) return
        if (performance.now() > lateMs) throw new Error(`the group ${GROUP} could not be created: ${created.error}`)
      }
    } finally {
      connections.close()
    }
  },

  generator,

  async open(context) {
    const connections = new Connections(await loadIoredis(), context.adapterUrls?.redis ?? [], context.process)
    return new RedisClient(connections, context)
  },

  check: checkRedis,
}

function generator(context: GeneratorContext): OperationGenerator {
  const slots = slotsOf(context)
  return {
    next(slot): Operation {
      const { rng, nextId } = slots[slot]!
      // Otherwise all clients would gather at the nodes that have not failed for the longest time.
      const move = { ...(rng.chance(0.03) && { changesNode: true }) }
      if (rng.chance(0.5)) return { f: 'receive', value: { ...drawReceive(rng), ...move } }
      const f = rng.pick(OTHER_OPERATIONS)
      if (f === 'incr' && rng.chance(LONG_SHARE)) return { f, value: { rounds: rng.pick(LONG_ROUNDS), ...move } }
      return { f, value: f === 'incr' || f === 'get' ? move : { id: nextId(), ...move } }
    },
    // An indeterminate transaction may take effect at any time, so each of its halves is looked for after the other.
    drain: () => [REPLAY, DRAIN, REPLAY],
  }
}

function drawReceive(rng: Random): ReceivePlan {
  const max = rng.between(1, RECEIVE_MAX)
  return {
    // BLMOVE takes only one element.
    queue: rng.chance(0.6) ? LIST : STREAM,
    isClaim: rng.chance(0.25),
    max,
    minIdleMs: rng.pick([0, 200, 1_000]),
    acks: rng.chance(0.25) ? rng.pick([0, rng.below(max)]) : max,
    acksElsewhere: rng.chance(0.3),
  }
}

class RedisClient implements WorkloadClient {
  readonly #connections: Connections
  readonly #context: ClientContext
  readonly #receiver: Receiver
  #readers = 0

  constructor(connections: Connections, context: ClientContext) {
    this.#connections = connections
    this.#context = context
    this.#receiver = new Receiver(connections, context)
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { changesNode } = fields(value)
    if (changesNode) this.#connections.node++
    if (f === 'receive') return this.#receiver.receive(value as ReceivePlan)
    if (f === 'replay') return this.#replay()
    if (f === 'drain') return this.#drain()
    const outcome = await this.#connections.call((node) => send(node, f, value))
    return outcome.type === 'ok' ? { type: 'ok', value: outcome.result } : outcome
  }

  async close(): Promise<void> {
    this.#connections.close()
  }

  /** Reads the whole stream, and with its last page the counter of the transactions. Each slot takes another node. */
  async #replay(): Promise<Completion> {
    const { emit, process, slot } = this.#context
    const reader = `reader ${process}#${++this.#readers}`
    await emit(reader, 'reading', { offset: 0 })
    for (let [offset, from] = [0, '-']; ; offset += PAGE_ENTRIES) {
      const range = ['xrange', STREAM, from, '+', 'COUNT', PAGE_ENTRIES]
      const page = await this.#connections.call((node) => transact(node, [range, ['get', TRANSACTIONS]]), slot)
      if (page.type !== 'ok') return page
      const [entries, count] = page.result as [Entry[], string | null]
      const rows = entries.map((entry, i) => rowOf(entry, offset + i))
      await emit(reader, 'messages', rows)
      if (rows.length < PAGE_ENTRIES) return { type: 'ok', value: { reader, isAtEnd: true, count: Number(count) } }
      from = `(${rows.at(-1)!.entry}`
    }
  }

  /** A message is first new and then pending, so all are acknowledged when neither kind is found, in this order. */
  async #drain(): Promise<Completion> {
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    const all = { max: RECEIVE_MAX, acks: RECEIVE_MAX, minIdleMs: 0, acksElsewhere: false }
    for (const plan of QUEUES.flatMap((queue) => [false, true].map((isClaim) => ({ ...all, queue, isClaim })))) {
      for (;;) {
        const received = await this.#receiver.receive(plan)
        if (received.type !== 'ok') return received
        if (fields(received.value!).count === 0) break
        if (performance.now() > lateMs) return { type: 'fail', error: `NotEmpty: ${plan.queue}` }
      }
    }
    return { type: 'ok' }
  }
}

async function send(node: Redis, f: string, value: Json): Promise<Json> {
  const { id = null, rounds } = fields(value)
  if (rounds !== undefined) return { count: Number(await node.eval(LONG_INCREMENT, 1, COUNTER, Number(rounds))) }
  if (f === 'incr') return { count: await node.incr(COUNTER) }
  if (f === 'get') return { count: Number(await node.get(COUNTER)) }
  const body = JSON.stringify(padded({ id }))
  if (f === 'xadd') return { id, entry: await node.xadd(STREAM, '*', 'body', body) }
  if (f === 'lpush') return { id, length: await node.lpush(LIST, body) }
  const [entry, length, count] = await transact(node, [
    ['xadd', STREAM, '*', 'body', body],
    ['lpush', LIST, body],
    ['incr', TRANSACTIONS],
  ])
  return { id, entry, length, count } as Json
}

function rowOf([entry, pairs]: Entry, offset: number): EntryRow {
  const { fields, findings } = inspectText(pairs?.[1])
  const { difference } = findings
  return { offset, entry, id: fields.id ?? null, ...(difference !== undefined && { difference }) }
}
