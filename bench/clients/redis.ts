/** Uses Redis: a stream with consumer groups for messages that are stored, and channels for requests. */
import { Redis } from 'ioredis'
import type { BrokerClient, OnReplayed, Source, StreamSource } from './client.ts'
import { Batches, CONNECTIONS, received, waitsForReplicas } from './redis-batches.ts'

/** If fewer publishes are in flight, one connection sends them. */
const CONNECTIONS_FROM = 2 * CONNECTIONS
const READ_MS = 1_000
/** A request begins with the number of the process that sent it, and with its own number. */
const HEADER_BYTES = 8

export async function openRedis(url: string, inFlight: number): Promise<BrokerClient> {
  const options = { enableAutoPipelining: inFlight > 1 }
  const reader = new Redis(url, options)
  const [, host, port] = /master_host:(\S+)\s+master_port:(\d+)/.exec(await reader.info('replication')) ?? []
  // A replica of Redis accepts no writes.
  const master = host === undefined ? url : `redis://${host}:${port}`
  const writers = Array.from(
    { length: inFlight < CONNECTIONS_FROM ? 1 : CONNECTIONS },
    () => new Redis(master, options),
  )
  await Promise.all(writers.map((writer) => writer.ping()))
  return new RedisClient(reader, writers, new Batches(writers, inFlight, await waitsForReplicas(writers[0]!)))
}

class RedisClient implements BrokerClient {
  readonly #reader: Redis
  readonly #writers: readonly Redis[]
  readonly #writer: Redis
  readonly #batches: Batches
  readonly #waiting = new Map<number, () => void>()
  #requests = 0
  #subscribed: Promise<unknown> | undefined
  #acked: Promise<unknown> | undefined
  #isClosed = false

  constructor(reader: Redis, writers: readonly Redis[], batches: Batches) {
    this.#reader = reader
    this.#writers = writers
    this.#writer = writers[0]!
    this.#batches = batches
  }

  publish(topic: string, body: Buffer): Promise<void> {
    return this.#batches.add(topic, body)
  }

  async consume(source: Source, onMessage: (body: Uint8Array) => void): Promise<void> {
    await this.#writer.xgroup('CREATE', source.topic, source.queue, '0', 'MKSTREAM')
    void this.#read(source, onMessage)
  }

  /** Asks for the next page while it passes on the current one, as meshmq's SDK does. */
  async replay({ topic, prefetch }: StreamSource, onMessage: OnReplayed): Promise<void> {
    const pageFrom = (start: string) => this.#reader.xrangeBuffer(topic, start, '+', 'COUNT', prefetch)
    for (let page = await pageFrom('-'); page.length > 0;) {
      const ahead = pageFrom(`(${page.at(-1)![0]}`).catch(() => [])
      for (const [, fields] of page) {
        const next = onMessage(fields[1]!)
        if (next === false) return
        if (next !== undefined) await next
      }
      page = await ahead
    }
  }

  async settle(): Promise<void> {
    await this.#acked
    await received(this.#writer)
  }

  async request(topic: string, body: Buffer): Promise<void> {
    this.#subscribed ??= this.#takeReplies()
    await this.#subscribed
    const id = this.#requests++
    const request = Buffer.allocUnsafe(HEADER_BYTES + body.length)
    request.writeUInt32LE(process.pid, 0)
    request.writeUInt32LE(id, 4)
    body.copy(request, HEADER_BYTES)
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, resolve)
      this.#writer.publish(topic, request).catch(reject)
    })
  }

  async respond(topic: string): Promise<void> {
    this.#reader.on('messageBuffer', (_: Buffer, request: Buffer) => {
      void this.#writer.publish(replyChannel(request.readUInt32LE(0)), request)
    })
    await this.#reader.subscribe(topic)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const connection of [this.#reader, ...this.#writers]) connection.disconnect()
  }

  async #read({ topic, queue, prefetch }: Source, onMessage: (body: Uint8Array) => void): Promise<void> {
    const group = ['GROUP', queue, 'bench'] as const
    while (!this.#isClosed) {
      const streams = await this.#reader
        .xreadgroupBuffer(...group, 'COUNT', prefetch, 'BLOCK', READ_MS, 'STREAMS', topic, '>')
        .catch((error: unknown) => {
          if (!this.#isClosed) throw error
          return null
        })
      const entries = streams?.[0]?.[1] ?? []
      if (entries.length === 0) continue
      for (const [, fields] of entries) onMessage(fields![1]!)
      this.#acked = this.#writer.xack(topic, queue, ...entries.map(([id]) => id))
    }
  }

  async #takeReplies(): Promise<void> {
    this.#reader.on('messageBuffer', (_: Buffer, reply: Buffer) => {
      const id = reply.readUInt32LE(4)
      const resolve = this.#waiting.get(id)
      this.#waiting.delete(id)
      resolve?.()
    })
    await this.#reader.subscribe(replyChannel(process.pid))
  }
}

function replyChannel(process: number): string {
  return `replies.${process}`
}
