/**
 * Uses Kafka's topics through the SDK and Redis. These readers must decode the batches that the nodes store as they
 * arrive, and a group or a binding makes the nodes change the format while batches are in flight.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import { type Page, type Row, SHARED, topicOf } from '../../check/kafka/model.ts'
import type { Completion, Json } from '../../history.ts'
import { completionOf } from '../../workers/completion.ts'
import type { ClientContext } from '../../workload.ts'
import { Connections, loadIoredis } from '../redis/connections.ts'
import { rowOf } from './consumer.ts'

const { topic: TOPIC } = topicOf(SHARED)
/**
 * All processes use the same names, so that any process can remove a group that another has left behind after a
 * failure.
 */
const GROUP = 'late'
const QUEUE = 'bound'
const MESSAGES_MAX = 50
const WAIT_MS = 200
const READ_MS = 3_000
/** A deletion picks its record among this many newest records. */
const RECENT = 10

export class Sharer {
  readonly #context: ClientContext
  #client: Client | undefined
  #redis: Connections | undefined

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Reads some records from this offset on with the SDK, and records them like the response to a fetch. */
  read(from: number): Promise<Completion> {
    return this.#withClient(async (client) => {
      const rows: Row[] = []
      const options = { from: { offset: from }, follow: false, signal: AbortSignal.timeout(READ_MS) }
      for await (const { offset, key, body } of client.stream(TOPIC).read(options)) {
        if (rows.push(rowOf({ offset, key: key ?? null, value: textOf(body) })) === MESSAGES_MAX) break
      }
      const page: Page = { partition: SHARED, isCommitted: true, from, next: (rows.at(-1)?.[0] ?? 0) + 1, rows }
      if (rows.length > 0) await this.#emit('records', page)
    })
  }

  /** Creates a group that begins at this offset, records its first deliveries, and deletes it. */
  group(from: number): Promise<Completion> {
    return this.#withClient(async (client) => {
      const group = client.stream(TOPIC).group(GROUP)
      await group.declare({ start: { offset: from } })
      const deliveries = await group.receive({ max: MESSAGES_MAX, waitMs: WAIT_MS, autoExtend: false })
      await this.#emit(
        'delivered',
        deliveries.map(({ key, body }) => rowOf({ offset: -1, key: key ?? null, value: textOf(body) })),
      )
      await group.delete()
    })
  }

  /** Binds a queue to the topic for a moment. */
  bind(): Promise<Completion> {
    return this.#withClient(async (client) => {
      await client.queue(QUEUE).declare()
      await client.queue(QUEUE).bind(TOPIC)
      await sleep(WAIT_MS)
      await client.queue(QUEUE).delete()
    })
  }

  /** Deletes one of the newest records with Redis's XDEL. Fails if the package ioredis is not installed. */
  async delete(share: number): Promise<Completion> {
    const Redis = await loadIoredis().catch(() => undefined)
    const urls = this.#context.adapterUrls?.redis
    if (Redis === undefined || urls === undefined) return { type: 'fail', error: 'Unsent: there is no Redis client' }
    this.#redis ??= new Connections(Redis, urls, this.#context.process)
    const outcome = await this.#redis.call(async (redis) => {
      const entries = await redis.xrevrange(TOPIC, '+', '-', 'COUNT', RECENT)
      const [entryId, fields] = entries[Math.floor(share * entries.length)] ?? []
      if (entryId === undefined) return
      const [, id] = rowOf({ offset: -1, key: null, value: fields!.find((each) => each.startsWith('{')) ?? null })
      // XDEL reaches only a stream that Redis has used, and a group counts as that.
      await redis.multi().xgroup('CREATE', TOPIC, 'deleter', '$').xgroup('DESTROY', TOPIC, 'deleter').exec()
      await this.#emit('deleting', id)
      await redis.xdel(TOPIC, entryId)
    })
    return outcome.type === 'ok' ? { type: 'ok' } : outcome
  }

  async close(): Promise<void> {
    this.#redis?.close()
    await this.#client?.close()
  }

  async #withClient(work: (client: Client) => Promise<void>): Promise<Completion> {
    try {
      this.#client ??= await connect({ ...this.#context.connectOptions })
      await work(this.#client)
      return { type: 'ok' }
    } catch (error) {
      return completionOf(error)
    }
  }

  #emit(f: string, value: Json): Promise<void> {
    return this.#context.emit(`${this.#context.process} sharer`, f, value)
  }
}

function textOf(body: unknown): string {
  return Buffer.from(body as Uint8Array).toString('latin1')
}
