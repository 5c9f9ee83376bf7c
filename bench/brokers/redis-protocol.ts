/** A broker that speaks the protocol of Redis. A queue is a consumer group of a stream. */
import { Redis } from 'ioredis'
import { type Broker, topicOf } from './broker.ts'

const POLL_MS = 50

export abstract class RedisProtocolBroker implements Broker {
  abstract readonly version: string
  abstract readonly confirms: string
  abstract readonly urls: readonly string[]
  abstract readonly pids: readonly number[]
  abstract readonly directory: string
  readonly reorders = true
  protected readonly client: Redis
  readonly #url: string

  /** `url`: the node that takes the writes. */
  constructor(url: string) {
    this.#url = url
    this.client = new Redis(url, { lazyConnect: true, retryStrategy: () => POLL_MS })
    // Before the server listens, each attempt to connect is reported here as well.
    this.client.on('error', () => {})
  }

  protected abstract stopNodes(): Promise<unknown>

  /** The first message creates the stream, and the first consumer its group. */
  async declare(): Promise<void> {}

  async clientUrl(): Promise<string> {
    return this.#url
  }

  async messagesIn(queue: string): Promise<number> {
    const stream = topicOf(queue)
    const groups = (await this.client.xinfo('GROUPS', stream)) as unknown[][]
    const group = groups.map(fieldsOf).find(({ name }) => name === queue)
    return group === undefined ? this.client.xlen(stream) : Number(group.pending) + Number(group.lag)
  }

  async delete([queue]: readonly string[]): Promise<void> {
    await this.client.del(topicOf(queue!))
  }

  async stop(): Promise<void> {
    this.client.disconnect()
    await this.stopNodes()
  }
}

/** Redis replies with a flat list of alternating names and values. */
function fieldsOf(list: readonly unknown[]): Record<string, unknown> {
  return Object.fromEntries(list.flatMap((name, i) => (i % 2 === 0 ? [[name, list[i + 1]]] : [])))
}
