/**
 * One connection of a Kafka client. Its requests take effect one after the other, and their responses keep that order.
 * Only a Produce lets the next request begin before it has its response.
 */

import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { TIMER_MS_MAX } from '../../../wire/limits.ts'
import { socketIdentity } from '../../auth/identity.ts'
import type { Throttle, TrafficKind } from '../../auth/rate-quotas.ts'
import { pause, systemClock } from '../../base/clock.ts'
import { nextTurn } from '../../base/time-slice.ts'
import { FramedSocket } from '../shared/framed-socket.ts'
import { BudgetShare } from '../shared/request-budget.ts'
import { BatchSender } from './batch-sender.ts'
import { DecodeError } from './codec/bytes.ts'
import { type FrameLimits, FrameReader, FrameWriter } from './codec/frames.ts'
import { type DecodedRequest, decodeRequest, encodeResponse } from './codec/messages.ts'
import { apis } from './codec/specification.ts'
import type { ApiName, Request, Response } from './codec/types.ts'
import { Code, ProtocolError } from './errors.ts'
import { featuresOf } from './features.ts'
import { apiKeys, handlers } from './handlers.ts'
import { ConnectionLogin } from './login.ts'
import { messagesIn, trafficKindOf } from './rates.ts'
import type { Handler, RequestContext, Services } from './request-context.ts'

const REQUEST_BYTES_MAX = 32 * 1024 * 1024
/** The size limit of a request before the login, if the cluster requires a login. */
const LOGIN_BYTES_MAX = 64 * 1024
/** A request above this size is read only when it fits into the node's memory budget for large bodies. */
const LARGE_BYTES = 2 * 1024 * 1024
/**
 * The kinds of requests that may exceed `LARGE_BYTES` without closing the connection. Only a large Produce is really
 * served. The other kinds in this list immediately get an error response about their size.
 */
const LARGE_APIS: readonly ApiName[] = [
  'Produce',
  'JoinGroup',
  'SyncGroup',
  'ConsumerGroupHeartbeat',
  'OffsetCommit',
  'TxnOffsetCommit',
]
/** The requests that wait for other clients. They do not count toward the node's budget of requests. */
const WAITING_KEYS: readonly number[] = [apis.Fetch.key, apis.JoinGroup.key, apis.SyncGroup.key]
/** The size at which a request other than Produce counts as slow to decode: it may name thousands of partitions. */
const SLOW_DECODE_BYTES = 64 * 1024
/** The most requests of a connection that may be waiting for their responses. */
const PENDING_MAX = 64
/** The idle timeout, like Kafka's connections.max.idle.ms, and the time within which a large request must arrive. */
const IDLE_MS = 10 * 60_000
const ARRIVAL_MS = 60_000

class KafkaSocket extends FramedSocket<[Buffer], FrameReader, FrameWriter> {
  send(parts: readonly Buffer[]): void {
    this.writer.add(parts)
    this.scheduleFlush()
  }
}

export class KafkaConnection {
  /** Resolves when the socket and the session are closed. */
  readonly ended: Promise<void>
  readonly #services: Services
  readonly #socket: KafkaSocket
  readonly #address: string
  readonly #hasCertificate: boolean
  readonly #login: ConnectionLogin
  readonly #onError: (error: Error) => void
  readonly #stop = new AbortController()
  #raw: RawClient | undefined
  #throttle: Throttle | undefined
  #batches: BatchSender | undefined
  #clientId = ''
  #clientSoftware = ''
  #clientSoftwareVersion = ''
  /**
   * Resolves when all requests so far have been answered. Each response is chained to it, which keeps them in order.
   */
  #answered: Promise<void> = Promise.resolve()
  #pending = 0
  /** The size of the unanswered requests that count toward the node's budget of requests. */
  #pendingBytes = 0
  readonly #share: BudgetShare
  /** True while the next request must wait. That ends when the current request calls `admitNext` or is answered. */
  #isBusy = false
  /** The bytes that the frame being read has reserved in the node's budget of large bodies. */
  #arrivingBytes = 0
  #cancelTimer = () => {}
  #activeMs = systemClock.now()

  /** `onError` gets the reason for closing the connection, when the protocol has no way to tell the client. */
  constructor(socket: Socket, services: Services, onError: (error: Error) => void) {
    const { host } = services
    this.#services = services
    this.#address = socket.remoteAddress ?? ''
    this.#hasCertificate = socketIdentity(socket) !== undefined
    this.#onError = onError
    this.#share = new BudgetShare(host.requestBudget)
    this.#login = new ConnectionLogin(async (login) => {
      const client = await host.logIn(socket, login, `kafka ${this.#clientId}`.slice(0, 200))
      void this.#watch(client)
      const throttle = host.throttleOf(RawClient.of(client).session)
      // A login by certificate is part of the first request, which must not bypass the quotas.
      if (this.#hasCertificate) await pause(systemClock, throttle?.take('messages', 0, 0) ?? 0, this.#stop.signal)
      this.#throttle = throttle
      return client
    }, host)
    const frameLimits: FrameLimits = {
      bytesMax: () => (this.#isKnown ? REQUEST_BYTES_MAX : LOGIN_BYTES_MAX),
      admits: (bytes) => this.#admits(bytes),
    }
    const { promise: isClosed, resolve: closed } = Promise.withResolvers<void>()
    this.ended = isClosed.then(() => this.#release())
    this.#socket = new KafkaSocket(
      socket,
      systemClock,
      (onFrame) => new FrameReader(frameLimits, onFrame),
      new FrameWriter(),
      {
        sendBudget: host.sendBudget,
        onFrame: (frame) => this.#onFrame(frame),
        failed: (error) => this.#fail(error),
        disconnected: () => {
          this.#stop.abort()
          this.#socket.resume('budget')
        },
        closed: () => closed(),
      },
    )
    this.#closeAfter(this.#isKnown ? IDLE_MS : host.config.handshakeTimeoutMs)
  }

  /** A client that needs no SASL logs in only with its first ordinary request, which may be late or large. */
  get #isKnown(): boolean {
    return this.#login.client !== undefined || this.#hasCertificate || this.#services.host.access.isOpen
  }

  /** Answers the requests that have begun, and closes the connection. */
  async shutDown(graceMs: number): Promise<void> {
    const cancel = systemClock.setTimer(graceMs, () => this.#socket.terminate())
    this.#socket.pause('stop')
    this.#stop.abort()
    void this.#answered.then(() => this.#socket.end())
    await this.ended
    cancel()
  }

  #admits(bytes: number): boolean {
    const { largeBodies } = this.#services.host
    if (bytes <= LARGE_BYTES || this.#stop.signal.aborted) return true
    // A large request reserves its memory only after the previous request has finished, which may take a long time.
    if (this.#isBusy) {
      this.#socket.pause('busy')
      return false
    }
    if (!this.#isWithinRates('messages')) return false
    if (!largeBodies.fits(bytes)) {
      this.#socket.pause('budget')
      largeBodies.onFreed(() => this.#socket.resume('budget'))
      return false
    }
    largeBodies.add(bytes)
    this.#arrivingBytes = bytes
    this.#activeMs = systemClock.now()
    this.#closeAfter(ARRIVAL_MS)
    return true
  }

  #onFrame(frame: Buffer): boolean {
    const key = frame.length >= 2 ? frame.readInt16BE() : -1
    if (this.#isBusy || this.#pending >= (key === apis.Produce.key ? PENDING_MAX : 1)) {
      this.#socket.pause('busy')
      return false
    }
    if (key === apis.Fetch.key && this.#socket.isConnected && this.#socket.isOverBudget) {
      // The socket itself resumes for this reason, when it has drained or is closed.
      this.#socket.pause('unsent')
      return false
    }
    if (this.#arrivingBytes === 0 && !this.#isWithinRates(trafficKindOf(key))) return false
    const countedBytes = WAITING_KEYS.includes(key) ? 0 : frame.length
    if (!this.#share.allows(this.#pendingBytes + countedBytes)) {
      this.#socket.pause('requests')
      this.#services.host.requestBudget.onRoom(() => this.#socket.resume('requests'))
      return false
    }
    this.#addPendingBytes(countedBytes)
    const largeBytes = this.#arrivingBytes
    let isAdmitted = false
    const admitNext = () => {
      if (!isAdmitted) this.#isBusy = false
      isAdmitted = true
      // Reading resumes in a microtask, because the frame reader may still be inside its callback for this request.
      queueMicrotask(() => this.#socket.resume('busy'))
    }
    this.#arrivingBytes = 0
    this.#isBusy = true
    this.#pending++
    const responding = this.#respond(frame, admitNext)
    // Prevents an unhandled rejection. The failure is handled below, when it is this response's turn.
    responding.catch(() => {})
    this.#answered = this.#answered
      .then(async () => {
        this.#socket.send(await responding)
        if (this.#login.hasFailed) this.#socket.end()
      })
      .catch((error: unknown) => this.#fail(error))
      .finally(() => {
        if (largeBytes > 0) this.#services.host.largeBodies.add(-largeBytes)
        this.#addPendingBytes(-countedBytes)
        this.#pending--
        this.#activeMs = systemClock.now()
        admitNext()
      })
    return true
  }

  /**
   * As in Kafka, the request that exceeds a quota is served, and its response says how long the next one must wait. If
   * it waited itself, a large batch could time out at each attempt.
   */
  #isWithinRates(kind: TrafficKind): boolean {
    if (this.#throttle?.rates === undefined || this.#throttle.admits(kind, () => this.#socket.resume('rates')))
      return true
    this.#socket.pause('rates')
    return false
  }

  /** Counts a request toward the quotas on rates, and returns its throttle time. */
  #count(request: DecodedRequest, bytes: number): number {
    if (this.#throttle?.rates === undefined) return 0
    const waitMs = this.#throttle.take(trafficKindOf(request.key), messagesIn(request), bytes)
    if (waitMs > 0) this.#throttle.recordThrottled(waitMs)
    return Math.min(waitMs, TIMER_MS_MAX)
  }

  #addPendingBytes(bytes: number): void {
    this.#pendingBytes += bytes
    this.#share.set(this.#pendingBytes)
  }

  async #respond(frame: Buffer, admitNext: () => void): Promise<readonly Buffer[]> {
    if (this.#login.expectsBareToken) {
      const { errorMessage, authBytes = Buffer.alloc(0) } = await this.#login.authenticate(frame)
      if (errorMessage) throw new ProtocolError(errorMessage)
      const length = Buffer.alloc(4)
      length.writeInt32BE(authBytes.length)
      return [length, authBytes]
    }
    const request = decodeRequest(frame)
    if ('body' in request) {
      this.#clientId = request.clientId
      const isLarge = frame.length > LARGE_BYTES
      if (isLarge && !LARGE_APIS.includes(request.name)) {
        throw new ProtocolError(
          `a request of ${request.name} has ${frame.length} bytes, and the limit is ${LARGE_BYTES}`,
        )
      }
      if (frame.length > SLOW_DECODE_BYTES && request.name !== 'Produce') {
        // Let timers run after the slow decoding. That takes two yields: when called from a socket's callback, the
        // first `nextTurn` resolves before the event loop reaches its timers.
        await nextTurn(systemClock)
        await nextTurn(systemClock)
      }
      const wasLoggedIn = this.#throttle !== undefined
      let throttleTimeMs = this.#count(request, frame.length)
      const response = await this.#handle(request, isLarge, admitNext)
      if (!wasLoggedIn) throttleTimeMs = this.#count(request, frame.length)
      if (response === undefined) return []
      return await encodeResponse(
        request.name,
        request,
        throttleTimeMs > 0 ? { ...response, throttleTimeMs } : response,
      )
    }
    const { key, version, correlationId } = request
    if (key !== apis.ApiVersions.key) throw new ProtocolError(`version ${version} of the API ${key} is not supported`)
    // The client's version of ApiVersions is unsupported. Like Kafka, reply with only the supported versions of that
    // request. The client then repeats the request in such a version, which tells the node its library's name.
    const refusal = { errorCode: Code.unsupportedVersion, apiKeys: apiKeys.filter(({ apiKey }) => apiKey === key) }
    return await encodeResponse('ApiVersions', { version: 0, correlationId }, refusal)
  }

  async #handle(
    { name, version, clientId, body }: DecodedRequest,
    isLarge: boolean,
    admitNext: () => void,
  ): Promise<Response<ApiName> | undefined> {
    if (name === 'ApiVersions') {
      this.#clientSoftware = (body as Request<'ApiVersions'>).clientSoftwareName ?? ''
      this.#clientSoftwareVersion = (body as Request<'ApiVersions'>).clientSoftwareVersion ?? ''
      return { apiKeys, ...featuresOf(this.#services.host.publicFacts.version, version) }
    }
    if (name === 'SaslHandshake') return this.#login.handshake(body as Request<'SaslHandshake'>, version)
    if (name === 'SaslAuthenticate') return await this.#authenticate(body as Request<'SaslAuthenticate'>)
    if (this.#login.hasFailed) throw new ProtocolError('the login has failed')
    const handler = handlers[name] as Handler<ApiName> | undefined
    if (handler === undefined) throw new ProtocolError(`the API ${name} is not supported`)
    const { host } = this.#services
    this.#raw ??= RawClient.of(this.#login.client ?? (await this.#login.withoutSasl(this.#hasCertificate)))
    const raw = this.#raw
    this.#batches ??= new BatchSender(raw, this.#stop.signal)
    let catchingUp: Promise<void> | undefined
    const context: RequestContext = {
      ...this.#services,
      api: name,
      version,
      clientId,
      clientSoftware: this.#clientSoftware,
      clientSoftwareVersion: this.#clientSoftwareVersion,
      isLarge,
      address: this.#address,
      raw,
      batches: this.#batches,
      view: host.viewOf(raw.session),
      signal: this.#stop.signal,
      may: (permission, subject) => host.may(raw.session, permission, subject),
      catchUp: () => {
        catchingUp ??= host.cluster.catchUp()
        return catchingUp
      },
      admitNext,
    }
    const response = await handler(body, context)
    // Without its session, the connection fails all permission checks. Close it instead of answering, because clients
    // do not retry after an authorization error.
    if (!host.isAttached(raw.session)) throw new MeshError('SessionLost', 'the session of the connection has ended')
    return response
  }

  /**
   * KafkaJS gives up if a connection closes during the SASL exchange, and retries if it closes afterwards. So if a token
   * cannot be checked now, a client that has not named its software, as KafkaJS does not, gets a response without an
   * error. The connection then closes before any other request.
   */
  async #authenticate({ authBytes }: Request<'SaslAuthenticate'>): Promise<Response<'SaslAuthenticate'>> {
    try {
      return await this.#login.authenticate(authBytes)
    } catch (error) {
      if (!(error instanceof MeshError && this.#clientSoftware === '' && this.#login.mayHaveToken)) throw error
      this.#onError(error)
      this.#login.hasFailed = true
      return { sessionLifetimeMs: 1 }
    }
  }

  /** Closes the socket when the session ends, which happens when this node has no leader, or the login has ended. */
  async #watch(client: Client): Promise<void> {
    for await (const { type } of client.status()) if (type === 'closed') this.#socket.end()
  }

  /**
   * Checks after `ms` whether the connection has timed out: it is idle, has not logged in, or a large request is late.
   */
  #closeAfter(ms: number): void {
    this.#cancelTimer()
    this.#cancelTimer = systemClock.setTimer(ms, () => {
      const limitMs = this.#arrivingBytes > 0 ? ARRIVAL_MS : IDLE_MS
      const leftMs = this.#pending > 0 ? ms : this.#isKnown ? this.#activeMs + limitMs - systemClock.now() : 0
      if (leftMs > 0) this.#closeAfter(leftMs)
      else this.#socket.terminate()
    })
  }

  #fail(error: unknown): void {
    const isExpected = error instanceof ProtocolError || error instanceof DecodeError || error instanceof MeshError
    if (!isExpected) this.#services.host.config.logger.error('a Kafka request has failed', { error })
    else if (!this.#stop.signal.aborted) this.#onError(error)
    this.#stop.abort()
    this.#socket.end()
  }

  async #release(): Promise<void> {
    this.#cancelTimer()
    this.#services.host.largeBodies.add(-this.#arrivingBytes)
    this.#arrivingBytes = 0
    await this.#answered
    await this.#login.client?.close().catch(() => {})
  }
}
