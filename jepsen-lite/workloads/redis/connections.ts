/**
 * An ioredis connection to each node, which never resends a command. ioredis is not a dependency of the package, so it
 * is loaded only when a run needs it.
 */
import type { Redis, RedisOptions } from 'ioredis'

export type { Redis }

/** A command is abandoned if it has no reply after so long. It is above the longest block of the workload. */
const REPLY_MS = 2_500
const OPTIONS = {
  lazyConnect: true,
  retryStrategy: null,
  autoResendUnfulfilledCommands: false,
  enableOfflineQueue: false,
  enableReadyCheck: false,
  connectTimeout: REPLY_MS,
  commandTimeout: REPLY_MS,
} satisfies RedisOptions

/** `fail`: the command was not sent, or has got an error reply. */
export type Outcome<T> =
  { readonly type: 'ok'; readonly result: T } | { readonly type: 'fail' | 'info'; readonly error: string }

export async function loadIoredis(): Promise<typeof Redis> {
  const loaded = await import('ioredis').catch((cause: unknown) => {
    throw new Error("the workload 'redis' needs the package ioredis: run 'npm install ioredis'", { cause })
  })
  return loaded.Redis
}

export class Connections {
  readonly #Redis: typeof Redis
  readonly #urls: readonly URL[]
  readonly #open = new Map<URL, { readonly redis: Redis; readonly ready: Promise<void> }>()
  /** The present node, modulo the number of nodes. It changes when a command there does not succeed. */
  node: number

  constructor(client: typeof Redis, urls: readonly string[], node: number) {
    if (urls.length === 0) throw new Error('no node listens for Redis')
    this.#Redis = client
    this.#urls = urls.map((url) => new URL(url))
    this.node = node
  }

  /** `send` sends one command or one transaction. Never rejects. */
  async call<T>(send: (redis: Redis) => Promise<T>, node = this.node): Promise<Outcome<T>> {
    const { redis, ready } = this.#connectionTo(this.#urls[node % this.#urls.length]!)
    let isSent = false
    try {
      await ready
      isSent = true
      return { type: 'ok', result: await send(redis) }
    } catch (thrown) {
      const { name, message } = thrown as Error
      if (node === this.node) this.node++
      if (name === 'ReplyError') return { type: 'fail', error: message.replace(' ', ': ') }
      redis.disconnect()
      return isSent ? { type: 'info', error: `NoReply: ${message}` } : { type: 'fail', error: `Unsent: ${message}` }
    }
  }

  close(): void {
    for (const { redis } of this.#open.values()) if (redis.status !== 'end') redis.disconnect()
  }

  #connectionTo(url: URL) {
    const open = this.#open.get(url)
    if (open !== undefined && open.redis.status !== 'end') return open
    // A node's token is a password without a user.
    const password = decodeURIComponent(url.password)
    const redis = new this.#Redis({ ...OPTIONS, host: url.hostname, port: Number(url.port), password })
    // The commands are rejected as well.
    redis.on('error', () => {})
    const made = { redis, ready: redis.connect() }
    this.#open.set(url, made)
    return made
  }
}

/** Runs the commands in a MULTI. If only some get an error, the transaction is neither applied nor refused: `info`. */
export async function transact(redis: Redis, commands: readonly (string | number)[][]): Promise<unknown[]> {
  const replies = await redis.multi([...commands]).exec()
  return replies!.map(([error, reply]) => {
    if (error !== null) throw new Error(`a command of the transaction got ${error.message}`)
    return reply
  })
}
