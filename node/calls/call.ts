/**
 * One HTTP request that calls a service, sends a job or follows one. It may stay open for long, so it ends when its
 * caller disconnects or its login ends, and its unread output counts toward the node's send budget.
 */
import { once } from 'node:events'
import type { OutgoingHttpHeaders } from 'node:http'
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { jsonOf } from '../adapters/shared/json.ts'
import { commonHeaders, type Exchange, JSON_TYPE } from '../admin/index.ts'
import type { Access } from '../auth/access.ts'
import { type SendBudget, SendShare } from '../base/send-budget.ts'

const NDJSON = 'application/x-ndjson'
/** A login's deadline is a time of the wall clock, which may be set while a timer runs. So it is checked this often. */
const LOGIN_CHECK_MS = 15_000

export interface CallOptions {
  readonly access: Access
  readonly clock: Pick<Clock, 'setTimer'>
  readonly sendBudget: SendBudget
}

export class Call {
  readonly exchange: Exchange
  readonly clock: CallOptions['clock']
  /** Resolves when the response is sent, or its connection has closed. */
  readonly closed: Promise<void>
  /** Set when the node stops. The caller's next request then takes a new connection, which may lead to another node. */
  closesConnection = false
  readonly #access: Access
  readonly #ended = new AbortController()
  readonly #unsent: SendShare
  #cancelLoginCheck = () => {}

  constructor(exchange: Exchange, { access, clock, sendBudget }: CallOptions) {
    const { request, response } = exchange
    const { socket } = request
    const { promise, resolve } = Promise.withResolvers<void>()
    this.exchange = exchange
    this.clock = clock
    this.closed = promise
    this.#access = access
    this.#unsent = new SendShare(sendBudget)
    const close = () => {
      socket.off('close', close)
      this.#cancelLoginCheck()
      this.#unsent.set(0)
      if (!response.writableEnded) this.end(new MeshError('Aborted', 'the caller has disconnected'))
      resolve()
    }
    this.#watchLogin()
    // The response of a pipelined request has no event for a socket that closes before its turn.
    socket.setMaxListeners(0).once('close', close)
    response.once('finish', close)
    if (socket.destroyed) close()
  }

  /** Aborts with a MeshError when the call has ended early. */
  get signal(): AbortSignal {
    return this.#ended.signal
  }

  get wantsLines(): boolean {
    return prefersLines(this.exchange.request.headers.accept ?? '')
  }

  end(reason: MeshError): void {
    this.#ended.abort(reason)
  }

  /** Throws MeshError if the call has ended, or if its login is no longer valid. */
  check(): void {
    this.checkLogin()
    this.signal.throwIfAborted()
  }

  /** Sends a whole response. */
  send(status: number, body: Uint8Array, headers: OutgoingHttpHeaders): void {
    if (!this.#isConnected) return
    this.#begin(status, { ...headers, 'Content-Length': body.length })
    this.exchange.response.end(body)
    this.#countUnsent()
  }

  sendJson(status: number, value: object): void {
    this.send(status, Buffer.from(`${jsonOf(value)}\n`), { 'Content-Type': JSON_TYPE })
  }

  /**
   * Sends a line of JSON, and waits while the caller does not read. `heldBytes` is what the node may hold for further
   * lines meanwhile.
   */
  async sendLine(json: string, heldBytes = 0): Promise<void> {
    this.check()
    if (this.#write(json)) return
    this.#countUnsent(heldBytes)
    await once(this.exchange.response, 'drain', { signal: this.signal }).catch(() => this.check())
    this.#unsent.set(0)
  }

  /** Ends a response of lines, with `last` as its last line. */
  endLines(last?: object): void {
    if (!this.#isConnected) return
    if (last !== undefined) this.#write(jsonOf(last))
    this.exchange.response.end()
    this.#countUnsent()
  }

  get #isConnected(): boolean {
    return !this.exchange.request.socket.destroyed
  }

  /** The status goes out with the first line, so that an error before that line gets a status of its own. */
  #write(json: string): boolean {
    const { response } = this.exchange
    // Without this header, nginx would collect the lines.
    if (!response.headersSent) this.#begin(200, { 'Content-Type': NDJSON, 'X-Accel-Buffering': 'no' })
    return response.write(Buffer.from(`${json}\n`))
  }

  #begin(status: number, headers: OutgoingHttpHeaders): void {
    this.exchange.response.writeHead(status, {
      ...headers,
      ...commonHeaders,
      // A responder may reply with HTML, which must not run as a page of the dashboard's origin.
      'Content-Security-Policy': 'sandbox',
      ...(this.closesConnection && { Connection: 'close' }),
    })
  }

  #countUnsent(heldBytes = 0): void {
    const { request, response } = this.exchange
    this.#unsent.set(response.writableLength + heldBytes)
    this.#unsent.replied(() => request.socket.destroy())
  }

  /** Ends the call if its login is no longer valid. */
  checkLogin(): void {
    const { user } = this.exchange
    if (!this.#access.isCurrent(user)) {
      this.end(new MeshError('Unauthorized', 'the credentials have expired, or are no longer accepted'))
    } else if (this.#access.hasOutdatedClaims(user)) {
      this.end(new MeshError('Connection', "the user's placeholders name other claims now"))
    }
  }

  #watchLogin(): void {
    const { deadlineMs = Number.POSITIVE_INFINITY } = this.exchange.user
    const delayMs = Math.min(LOGIN_CHECK_MS, Math.max(1, this.#access.remainingMs(deadlineMs)))
    this.#cancelLoginCheck = this.clock.setTimer(delayMs, () => {
      this.checkLogin()
      if (!this.signal.aborted) this.#watchLogin()
    })
  }
}

/**
 * Whether an `Accept` header names NDJSON, and prefers no plain JSON to it (RFC 9110, 12.5.1). At equal weights the first
 * one wins, since a client that is generated from the OpenAPI document may name both.
 */
function prefersLines(accept: string): boolean {
  let best = { type: '', weight: 0 }
  for (const range of accept.toLowerCase().split(',')) {
    const [type = '', ...parameters] = range.split(';').map((part) => part.trim())
    const weight = Number(parameters.find((each) => each.startsWith('q='))?.slice(2) ?? 1)
    if ((type === NDJSON || type === 'application/json') && weight > best.weight) best = { type, weight }
  }
  return best.type === NDJSON
}
