/**
 * A connection to one database of a Redis or of meshmq. Concurrent calls are pipelined. A lost connection fails its
 * calls instead of sending them again, since a repeated push would duplicate elements. The next call reconnects.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { errorText } from '../../../wire/error-text.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { printNote } from '../io/output.ts'
import type { Endpoint } from './endpoint.ts'
import { type Argument, appendRequest, type Bytes, bytesOfText, ErrorReply, ReplyParser, textOfBytes } from './resp.ts'

/** A connection that is silent for this long is closed, which fails the calls that still wait. */
const SILENCE_MS_MAX = 30_000
/** How long `retrying` waits in all, which is enough for an election or the restart of a node. */
const RETRY_MS_MAX = 60_000

/** Which argument is the key that an error names, unless it is the first. -1 stands for none. */
const keyIndexes: Readonly<Record<string, number>> = {
  ...{ AUTH: -1, COMMAND: -1, INFO: -1, SCAN: -1, SELECT: -1 },
  ...{ XGROUP: 1, XINFO: 1, EVAL: 2 },
}

const codes: readonly (readonly [reply: RegExp, code: ErrorCode])[] = [
  [/^(NOAUTH|WRONGPASS|ERR AUTH|ERR invalid password)/, 'Unauthorized'],
  [/^NOPERM/, 'Forbidden'],
  [/^OOM/, 'LimitExceeded'],
  [/^(LOADING|TRYAGAIN|BUSY |MASTERDOWN)/, 'Overloaded'],
]

export function quoted(key: Bytes): string {
  return JSON.stringify(textOfBytes(key.slice(0, 200)))
}

/** An error reply of a server. */
export class Refusal extends MeshError {
  readonly reply: string

  constructor({ label, passwordVariable, login }: Endpoint, command: string, args: readonly Argument[], reply: string) {
    const code = codes.find(([pattern]) => pattern.test(reply))?.[1] ?? 'Precondition'
    const advice = code === 'Unauthorized' ? ` (give the password in the URL, or in ${passwordVariable})` : ''
    // The reply to an unknown command quotes its arguments.
    const shown = command === 'AUTH' && /^ERR unknown/.test(reply) ? reply.replaceAll(login.at(-1)!, '***') : reply
    const key = args[keyIndexes[command] ?? 0] as Bytes | undefined
    super(code, `${label} has refused ${command}${key === undefined ? '' : ` for ${quoted(key)}`}: ${shown}${advice}`)
    this.reply = reply
  }
}

/** A call that waits for its reply. */
interface Call {
  readonly command: string
  readonly args: readonly Argument[]
  resolve(reply: unknown): void
  reject(error: MeshError): void
  next: Call | undefined
}

export class Connection {
  readonly endpoint: Endpoint
  readonly database: number
  #socket: Socket | undefined
  #opening: Promise<void> | undefined
  #isOpen = false
  /** Why the last socket was closed. */
  #failure: MeshError | undefined
  #firstCall: Call | undefined
  #lastCall: Call | undefined
  /** The requests of this tick, which are written together. */
  #unsent: Bytes[] = []
  /** Called with the size of each chunk that arrives. */
  onBytes: ((bytes: number) => void) | undefined

  constructor(endpoint: Endpoint, database: number) {
    this.endpoint = endpoint
    this.database = database
  }

  /** The strings of both the arguments and the reply are `Bytes`. */
  call<Reply = unknown>(command: string, ...args: Argument[]): Promise<Reply> {
    if (this.#isOpen) return this.#send(command, args)
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined
    })
    return this.#opening.then(() => this.#send(command, args))
  }

  close(failure = this.#lost('the connection was closed')): void {
    this.#socket?.destroy(failure)
    for (let call = this.#firstCall; call !== undefined; call = call.next) call.reject(failure)
    this.#socket = this.#firstCall = this.#lastCall = undefined
    this.#isOpen = false
    this.#unsent = []
    this.#failure = failure
  }

  async #open(): Promise<void> {
    const { label, host, port, tls, login } = this.endpoint
    this.close()
    const socket = tls ? connectTls({ host, port, ...tls }) : connect({ host, port })
    const parser = new ReplyParser((reply) => this.#onReply(reply))
    const fail = (cause: string) => this.#socket === socket && this.close(this.#lost(cause))
    this.#socket = socket.setNoDelay().setTimeout(SILENCE_MS_MAX)
    socket.on('timeout', () => fail(`no reply for ${SILENCE_MS_MAX / 1000} s`))
    socket.on('error', (error) => fail(errorText(error)))
    socket.on('close', () => fail('the server has closed the connection'))
    socket.on('data', (chunk: Buffer) => {
      if (this.#socket !== socket) return
      if (parser.push(chunk)) return this.onBytes?.(chunk.length)
      const advice = 'for meshmq, give the port of its option --redis, and for TLS, use rediss://'
      this.close(new MeshError('Unsupported', `${label} does not speak the protocol of Redis: ${advice}`))
    })
    await once(socket, tls ? 'secureConnect' : 'connect').catch(() => Promise.reject(this.#failure))
    if (login.length > 0) await this.#send('AUTH', login.map(bytesOfText))
    if (this.database !== 0) await this.#send('SELECT', [this.database])
    this.#isOpen = this.#socket === socket
  }

  #send<Reply>(command: string, args: readonly Argument[]): Promise<Reply> {
    if (this.#socket === undefined) return Promise.reject(this.#failure)
    if (this.#unsent.length === 0) process.nextTick(() => this.#flush())
    appendRequest(this.#unsent, command, args)
    return new Promise((resolve, reject) => {
      const call: Call = { command, args, resolve, reject, next: undefined }
      if (this.#lastCall === undefined) this.#firstCall = call
      else this.#lastCall.next = call
      this.#lastCall = call
    })
  }

  #flush(): void {
    for (const part of this.#unsent.splice(0)) this.#socket!.write(part, 'latin1')
  }

  #onReply(reply: unknown): void {
    const call = this.#firstCall
    if (call === undefined) return
    this.#firstCall = call.next
    if (call.next === undefined) this.#lastCall = undefined
    // Without this, a dead call in V8's old generation would keep all later calls alive.
    call.next = undefined
    if (reply instanceof ErrorReply) call.reject(new Refusal(this.endpoint, call.command, call.args, reply.text))
    else call.resolve(reply)
  }

  #lost(cause: string): MeshError {
    return new MeshError('Connection', `no connection to ${this.endpoint.label}: ${cause}`)
  }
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
  for (let waitedMs = 0; ;) {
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
