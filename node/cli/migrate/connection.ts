/**
 * A connection to one database of a Redis or of meshmq. Concurrent calls are pipelined. A lost connection fails its
 * calls instead of sending them again, since a repeated push would duplicate elements. The next call reconnects.
 */
import { isAscii } from 'node:buffer'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { errorText } from '../../../wire/error-text.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { printNote } from '../io/output.ts'
import type { Endpoint } from './endpoint.ts'

export type Argument = string | number | Buffer

/** A server that sends nothing for this long, although it owes replies, counts as lost. */
const SILENCE_MS_MAX = 30_000
/** How long `retrying` waits in all, which is enough for an election or the restart of a node. */
const RETRY_MS_MAX = 60_000

const TEXT_BYTES_MAX = 1024

const codes: readonly (readonly [reply: RegExp, code: ErrorCode])[] = [
  [/^(NOAUTH|WRONGPASS|ERR AUTH|ERR invalid password)/, 'Unauthorized'],
  [/^NOPERM/, 'Forbidden'],
  [/^OOM/, 'LimitExceeded'],
  [/^(LOADING|TRYAGAIN|BUSY |MASTERDOWN)/, 'Overloaded'],
]

export function quoted(key: Buffer): string {
  return JSON.stringify(key.toString('utf8', 0, 200))
}

/** An error reply of a server. */
export class Refusal extends MeshError {
  readonly reply: string

  constructor({ label, passwordVariable, login }: Endpoint, command: string, reply: string, key?: Buffer) {
    const code = codes.find(([pattern]) => pattern.test(reply))?.[1] ?? 'Precondition'
    const advice = code === 'Unauthorized' ? ` (give the password in the URL, or in ${passwordVariable})` : ''
    // The reply to an unknown command quotes its arguments.
    const shown = command === 'AUTH' && /^ERR unknown/.test(reply) ? reply.replaceAll(login.at(-1)!, '***') : reply
    super(code, `${label} has refused ${command}${key ? ` for ${quoted(key)}` : ''}: ${shown}${advice}`)
    this.reply = reply
  }
}

export class Connection {
  readonly endpoint: Endpoint
  readonly database: number
  #client: Redis | undefined
  #opening: Promise<void> | undefined
  #isOpen = false
  #socketError: Error | undefined
  /** Called with the size of each chunk that arrives. */
  onBytes: ((bytes: number) => void) | undefined

  constructor(endpoint: Endpoint, database: number) {
    this.endpoint = endpoint
    this.database = database
  }

  /** Bulk strings arrive as buffers. An error names the first argument that is a buffer as the key. */
  call<Reply = unknown>(command: string, ...args: Argument[]): Promise<Reply> {
    if (this.#isOpen) return this.#send(command, args)
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined
    })
    return this.#opening.then(() => this.#send(command, args))
  }

  close(): void {
    this.#isOpen = false
    this.#client?.disconnect()
    this.#client?.stream?.destroy()
  }

  async #open(): Promise<void> {
    const { host, port, tls, login } = this.endpoint
    this.close()
    const client = new Redis({
      host,
      port,
      ...(tls && { tls }),
      protocol: 2,
      lazyConnect: true,
      retryStrategy: null,
      enableOfflineQueue: false,
      enableReadyCheck: false,
      disableClientInfo: true,
      disconnectTimeout: 0,
      socketTimeout: SILENCE_MS_MAX,
    })
    this.#client = client
    this.#socketError = undefined
    client.on('error', (error) => {
      if (this.#client === client) this.#socketError ??= error
    })
    await client.connect().catch((error) => Promise.reject(this.#errorOf('', error)))
    client.stream.on('data', (chunk: Buffer) => this.onBytes?.(chunk.length))
    if (login.length > 0) await this.#send('AUTH', [...login])
    if (this.database !== 0) await this.#send('SELECT', [this.database])
    this.#isOpen = true
  }

  #send<Reply>(command: string, args: Argument[]): Promise<Reply> {
    const client = this.#client!
    const { stream } = client
    if (stream.writableCorked === 0) {
      stream.cork()
      process.nextTick(() => stream.uncork())
    }
    return client.callBuffer(command, args.map(asText)).catch((error) => {
      if (error.name !== 'ReplyError' && this.#client === client) this.#isOpen = false
      throw this.#errorOf(command, error, args.find(Buffer.isBuffer))
    }) as Promise<Reply>
  }

  #errorOf(command: string, error: Error, key?: Buffer): MeshError {
    if (error.name === 'ReplyError') return new Refusal(this.endpoint, command, error.message, key)
    // An error of ioredis's parser quotes the whole buffer.
    const cause = errorText(this.#socketError ?? error).slice(0, 200)
    return new MeshError('Connection', `no connection to ${this.endpoint.label}: ${cause}`)
  }
}

/** ioredis encodes a command much faster if it has no buffers. */
function asText(argument: Argument): Argument {
  const isText = Buffer.isBuffer(argument) && argument.length <= TEXT_BYTES_MAX && isAscii(argument)
  return isText ? argument.toString('latin1') : argument
}

/** Like `Promise.all`, but rejects only when nothing is in flight any more, so that a retry cannot overtake a write. */
export async function allOf<Value>(promises: readonly Promise<Value>[]): Promise<Value[]> {
  try {
    return await Promise.all(promises)
  } catch (error) {
    await Promise.allSettled(promises)
    throw error
  }
}

/** Repeats idempotent work, with backoff, while a server is unreachable or has no leader. */
export async function retrying<Value>(work: () => Promise<Value>): Promise<Value> {
  for (let waitedMs = 0; ; ) {
    try {
      return await work()
    } catch (error) {
      const isTransient = error instanceof MeshError && (error.code === 'Connection' || error.code === 'Overloaded')
      if (!isTransient || waitedMs >= RETRY_MS_MAX) throw error
      if (waitedMs === 0) printNote(`${error.message}; trying again for ${RETRY_MS_MAX / 1000} s`)
      const delayMs = Math.min(2_000, 100 + waitedMs)
      await sleep(delayMs)
      waitedMs += delayMs
    }
  }
}
