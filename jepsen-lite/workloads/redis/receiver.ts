/**
 * Consumes the stream's group, and the list by the reliable-queue pattern. Both have the same steps: take new messages,
 * or claim the pending ones of any consumer, and acknowledge them. It records each step before it happens, like
 * recording-consumer.ts. check/redis/receipts.ts describes the events.
 */
import { CLAIMED, LIST, NEW, STREAM } from '../../check/redis/receipts.ts'
import type { Completion, Json } from '../../history.ts'
import type { ClientContext } from '../../workload.ts'
import { type Inspection, inspect } from '../padding.ts'
import type { Connections, Redis } from './connections.ts'

export const GROUP = 'workers'
/** The list of the elements that were taken, and are not acknowledged. */
const PROCESSING = `${LIST}:processing`
const BLOCK_MS = 100

export type ReceivePlan = {
  readonly queue: typeof STREAM | typeof LIST
  readonly isClaim: boolean
  readonly max: number
  /** For a claim from the group. */
  readonly minIdleMs: number
  /** So many of the first messages are acknowledged. The others stay pending until they are claimed. */
  readonly acks: number
  /** Whether the acknowledgements go to another node. */
  readonly acksElsewhere: boolean
}

/** An id, and the only field with its value. */
export type Entry = readonly [id: string, fields: readonly string[] | null]

interface Message {
  /** The argument of its acknowledgement. */
  readonly handle: string
  readonly body: string | undefined
}

interface Source {
  take(redis: Redis, plan: ReceivePlan, consumer: string): Promise<Message[]>
  claim(redis: Redis, plan: ReceivePlan, consumer: string): Promise<Message[]>
  /** Resolves with the number of pending messages that were removed. */
  acknowledge(redis: Redis, handle: string): Promise<number>
}

const ofEntry = ([handle, fields]: Entry): Message => ({ handle, body: fields?.[1] })
const ofElement = (element: string): Message => ({ handle: element, body: element })

const SOURCES: Readonly<Record<ReceivePlan['queue'], Source>> = {
  [STREAM]: {
    async take(redis, { max }, name) {
      const rows = await redis.xreadgroup('GROUP', GROUP, name, 'COUNT', max, 'BLOCK', BLOCK_MS, 'STREAMS', STREAM, '>')
      return (rows?.[0]?.[1] ?? []).map(ofEntry)
    },
    async claim(redis, { max, minIdleMs }, name) {
      const [, entries] = await redis.xautoclaim(STREAM, GROUP, name, minIdleMs, '0-0', 'COUNT', max)
      return (entries as Entry[]).map(ofEntry)
    },
    acknowledge: (redis, id) => redis.xack(STREAM, GROUP, id),
  },
  [LIST]: {
    async take(redis) {
      const element = await redis.blmove(LIST, PROCESSING, 'RIGHT', 'LEFT', BLOCK_MS / 1000)
      return element === null ? [] : [ofElement(element)]
    },
    claim: async (redis, { max }) => (await redis.lrange(PROCESSING, -max, -1)).map(ofElement),
    acknowledge: (redis, element) => redis.lrem(PROCESSING, 1, element),
  },
}

export class Receiver {
  readonly #connections: Connections
  readonly #context: ClientContext
  #receives = 0

  constructor(connections: Connections, context: ClientContext) {
    this.#connections = connections
    this.#context = context
  }

  /** Completes with the number of messages as `count`. */
  async receive(plan: ReceivePlan): Promise<Completion> {
    const { queue, isClaim, acks, acksElsewhere } = plan
    const [connections, source] = [this.#connections, SOURCES[queue]]
    const consumer = `${this.#context.process} receive#${++this.#receives}`
    const emit = (f: string, value: Json) => this.#context.emit(consumer, f, value)
    await emit('poll', { queue })
    const name = `slot-${this.#context.slot}`
    const received = await connections.call((redis) => source[isClaim ? 'claim' : 'take'](redis, plan, name))
    if (received.type !== 'ok') return received

    const node = connections.node + Number(acksElsewhere)
    const handleOne = async ({ handle, body }: Message, place: number) => {
      const { fields, findings } = inspectText(body)
      const { id = null } = fields
      const delivery = { queue, message: queue === STREAM ? handle : `${id}`, attempt: isClaim ? CLAIMED : NEW }
      await emit('deliver', { ...delivery, id, topic: queue, ...findings })
      if (place >= acks) return
      await emit('settle', { ...delivery, as: 'ack' })
      const outcome = await connections.call((redis) => source.acknowledge(redis, handle), node)
      if (outcome.type === 'ok') await emit('settled', { ...delivery, count: outcome.result })
      else await emit('lost', { ...delivery, error: outcome.error, unsent: outcome.type === 'fail' })
    }
    await Promise.all(received.result.map(handleOne))
    return { type: 'ok', value: { queue, isClaim, count: received.result.length } }
  }
}

export function inspectText(text: string | undefined): Inspection {
  return inspect({
    get body() {
      return JSON.parse(text ?? '') as unknown
    },
  })
}
