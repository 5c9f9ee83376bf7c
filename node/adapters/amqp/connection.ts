/**
 * One AMQP connection: its negotiation, its channels, and its close. channel.ts implements the methods of a channel.
 *
 * Backpressure bounds the memory of each client. While the client does not read, its channels deliver nothing. While
 * too many of its bytes await a result from the cluster, the cluster's disks are full, or it is over its quotas
 * on rates, the node stops reading from it.
 */

import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Client } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { SocketDetails } from '../../../wire/model/management/member.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import type { Namespace } from '../../../wire/model/virtual-host.ts'
import type { Throttle, TrafficKind } from '../../auth/rate-quotas.ts'
import { every } from '../../base/clock.ts'
import { MemoryBudget } from '../../base/memory-budget.ts'
import type { SendBudget } from '../../base/send-budget.ts'
import type { Logger } from '../../logging/logger.ts'
import type { Clock } from '../shared/adapter.ts'
import { type Login, textOf } from '../shared/login.ts'
import { BudgetShare, type RequestBudget } from '../shared/request-budget.ts'
import type { OpenChannel, PendingDeletions } from './channel-context.ts'
import { ChannelFrames } from './channel-frames.ts'
import { CommandReader } from './codec/command-reader.ts'
import { AmqpError } from './codec/errors.ts'
import { FrameType } from './codec/frame-reader.ts'
import { nameOf, numbersOf } from './codec/methods.ts'
import type { Method, MethodName, Table } from './codec/types.ts'
import { endSession } from './ended-streams.ts'
import { hasCode } from './errors.ts'
import { FrameStream } from './frame-stream.ts'
import { Heartbeats } from './heartbeats.ts'
import { LargeBodies } from './large-bodies.ts'
import { type Agreement, FRAME_MAX, Negotiation } from './negotiation.ts'
import { RequestMemory } from './request-memory.ts'
import { hostRemoved } from './virtual-host.ts'

/** Reading pauses while more bytes of messages than this await a result from the cluster. */
const PENDING_BYTES_MAX = 16 * 1024 * 1024
/** The heap that a method takes while it awaits its result, for the node's budget of requests. */
const PENDING_METHOD_BYTES = 1024
/** The most bytes of partly received messages over all channels of a connection. More closes the connection. */
const UNFINISHED_BYTES_MAX = 64 * 1024 * 1024
/** The most bytes of a connection's messages in open transactions, and of the results of its unsettled jobs. */
const UNCOMMITTED_BYTES_MAX = 128 * 1024 * 1024
/** How long the client has to reply to `connection.close`, or to close its socket after `close-ok`, milliseconds. */
const CLOSE_MS = 2_000
/** How long the unread frames of a disconnected client are kept while the disks are full, milliseconds. */
const BLOCKED_MS_MAX = 30_000
/** While the memory alarm is critical, a connection that has this many channels is closed when it opens another. */
const CRITICAL_CHANNELS_MAX = 16
/**
 * The interval of heartbeats on a blocked connection, milliseconds. The node does not read from such a connection, so
 * only a failed write shows that the client is gone.
 */
const PROBE_MS = 5_000
const SETTLING: readonly (MethodName | undefined)[] = ['basic.ack', 'basic.nack', 'basic.reject']

export interface ConnectionOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly serverProperties: Table
  readonly openChannel: OpenChannel
  readonly bodyBytesMax: number
  readonly largeBodies: MemoryBudget
  readonly requestBudget: RequestBudget
  /** The node's budget for requests, replies and chunks that wait (request-memory.ts). */
  readonly waitingRequests: MemoryBudget
  readonly sendBudget: SendBudget
  /** How long a client may take for the negotiation, milliseconds. */
  readonly handshakeTimeoutMs: number
  readonly isDiskFull: () => boolean
  readonly memoryLevel: () => MemoryLevel
  /** Throws AmqpError 530 (NOT_ALLOWED). */
  readonly openVirtualHost: (name: string, user: string, client: Client) => Namespace
  /** Connects the connection's SDK client. `name` appears in the list of connections. Rejects with MeshError. */
  readonly connect: (login: Login, name: string) => Promise<Client>
  readonly isCertificateTrusted?: (() => Promise<boolean>) | undefined
  readonly principalOf: (client: Client) => string | undefined
  readonly exclusiveQueuesOf: (client: Client) => readonly string[]
  readonly throttleOf: (client: Client) => Throttle | undefined
  /** Replaces the provider's token with which the client has logged in. Rejects with MeshError. */
  readonly updateSecret: (client: Client, secret: string) => Promise<void>
}

export class AmqpConnection {
  /** Resolves when the socket is closed and the client's session has ended. */
  readonly ended: Promise<void>
  readonly #options: ConnectionOptions
  readonly #stream: FrameStream
  readonly #negotiation: Negotiation
  readonly #control = new CommandReader(0, (method) => this.#receive(method))
  readonly #channels = new Map<number, ChannelFrames>()
  readonly #largeBodies: LargeBodies
  readonly #share: BudgetShare
  readonly #requestMemory: RequestMemory
  readonly #uncommitted = new MemoryBudget(UNCOMMITTED_BYTES_MAX)
  readonly #deletions: PendingDeletions = { count: 0 }
  readonly #closed = new AbortController()
  #agreement: Agreement | undefined
  #throttle: Throttle | undefined
  #heartbeats: Heartbeats | undefined
  #cancelTimer: () => void
  #cancelBlockedTimer = () => {}
  #pendingBytes = 0
  #pendingMethods = 0
  #unfinishedBytes = 0
  /** Set while reading is paused because the cluster lacks disk space or memory: the publish frame that is waiting. */
  #blockedAt: { readonly channel: number; readonly payload: Uint8Array } | undefined
  /** True once the node has sent `connection.close` or `close-ok`, and is waiting for the client to finish closing. */
  #isClosing = false
  /** The client has sent `connection.close`. Its later frames are discarded. */
  #isCloseReceived = false
  /** Whether the client has consumed or declared an exclusive queue, so that the end of its session matters to others. */
  #hasAcquired = false
  #channelsClosed: Promise<void> | undefined
  #released: Promise<void> | undefined
  #sessionClosed: Promise<void> | undefined

  /** The client must already have sent the protocol header on this socket. */
  constructor(socket: Duplex, options: ConnectionOptions) {
    this.#options = options
    const { clock } = options
    this.#largeBodies = new LargeBodies(options.largeBodies)
    this.#share = new BudgetShare(options.requestBudget)
    const { promise: isClosed, resolve: closed } = Promise.withResolvers<void>()
    this.ended = isClosed.then(() => {
      this.#cancelTimer()
      this.#cancelBlockedTimer()
      this.#heartbeats?.stop()
      this.#largeBodies.close()
      return this.#release().then(() => this.#sessionClosed)
    })
    this.#stream = new FrameStream(socket, FRAME_MAX, clock, {
      sendBudget: options.sendBudget,
      onFrame: (...frame) => this.#frame(...frame),
      failed: (error) => {
        this.#fail(error)
        this.#stream.end()
      },
      received: () => this.#heartbeats?.recordInput(),
      congested: () => this.#updateShare(),
      disconnected: () => {
        this.#limitBlockedWait()
        this.#throttle?.disconnected(() => this.#stream.end())
      },
      closed: () => closed(),
    })
    this.#requestMemory = new RequestMemory(options.waitingRequests, clock, this.#stream)
    this.#negotiation = this.#negotiate()
    this.#cancelTimer = clock.setTimer(options.handshakeTimeoutMs, () => this.#stream.terminate())
    this.#negotiation.start()
  }

  describe(net: Socket): SocketDetails['amqp'] {
    if (this.#agreement === undefined) return undefined
    const { host, properties } = this.#agreement
    const isBlocked = this.#blockedAt !== undefined
    const { localAddress = '', localPort: port = 0, bytesRead, bytesWritten = 0 } = net
    const [hasTls, socket] = ['encrypted' in net, { host: localAddress, port, bytesRead, bytesWritten }]
    return { virtualHost: host.name, channels: this.#channels.size, isBlocked, hasTls, properties, socket }
  }

  unblock(): void {
    const at = this.#blockedAt
    if (at === undefined || this.#mustWait(FrameType.method, at.channel, at.payload)) return
    this.#blockedAt = undefined
    this.#cancelBlockedTimer()
    if (this.#agreement?.supportsBlocked === true) this.#stream.send(0, { name: 'connection.unblocked' })
    this.#stream.resume('blocked')
  }

  checkVirtualHost(): void {
    const host = this.#agreement?.host
    if (host?.exists === false) this.#fail(hostRemoved(host))
  }

  /** Closes the connection for a shutdown, once its publishes have their results or after `graceMs`. */
  async shutDown(graceMs: number): Promise<void> {
    this.#stream.pause('shutdown')
    await new Promise<void>((resolve) => {
      const cancel = this.#options.clock.setTimer(graceMs, resolve)
      void this.#closeChannels().then(() => {
        cancel()
        resolve()
      })
    })
    this.#stream.resume('shutdown')
    this.#fail(new AmqpError(320, "broker forced connection closure with reason 'shutdown'"))
    // Closing the SDK client fails the AMQP methods that are still pending after the grace period.
    await this.#negotiation.client?.close()
    await this.ended
  }

  #negotiate(): Negotiation {
    const { clock, handshakeTimeoutMs, serverProperties, openVirtualHost, isCertificateTrusted, principalOf } =
      this.#options
    const stream = this.#stream
    return new Negotiation({
      serverProperties,
      openVirtualHost,
      isCertificateTrusted,
      principalOf,
      send: (method) => this.#stream.send(0, method),
      connect: (login, name) => this.#connect(login, name),
      pause: () => {
        // The password check may be queued behind others, so the handshake timeout is suspended.
        this.#cancelTimer()
        stream.pause('login')
      },
      resume: () => {
        this.#cancelTimer = clock.setTimer(handshakeTimeoutMs, () => stream.terminate())
        stream.resume('login')
      },
      tuned: ({ frameMax, heartbeatSeconds }) => {
        stream.frameMax = frameMax
        if (heartbeatSeconds > 0) this.#startHeartbeats(heartbeatSeconds * 1_000)
      },
      agreed: (agreement) => {
        this.#cancelTimer()
        this.#agreement = agreement
        this.#throttle = this.#options.throttleOf(agreement.client)
        void this.#watchClient(agreement.client)
      },
      failed: (error) => this.#fail(error, 'connection.start-ok'),
      disconnect: () => stream.end(),
    })
  }

  async #connect(login: Login, name: string): Promise<Client> {
    const client = await this.#options.connect(login, name)
    if (this.#released === undefined) return client
    await client.close()
    throw new MeshError('Closed', 'the client has left')
  }

  /** Sends a heartbeat ahead of its time, if the client expects heartbeats. */
  sendHeartbeat(): void {
    this.#heartbeats?.beat()
  }

  #startHeartbeats(intervalMs: number): void {
    const stream = this.#stream
    this.#heartbeats = new Heartbeats(this.#options.clock, intervalMs, {
      beat: () => {
        // amqplib fails at a heartbeat during the handshake, which a long Redis script may interrupt.
        if (this.#agreement !== undefined) stream.heartbeat()
      },
      timedOut: () => {
        this.#options.logger.warn('an AMQP client sent no heartbeats', { intervalMs })
        stream.terminate()
      },
      get isPaused() {
        return stream.isPaused
      },
    })
  }

  /** Closes the connection if its SDK client ends with an error, for example because its user was removed. */
  async #watchClient(client: Client): Promise<void> {
    for await (const status of client.status()) {
      if (status.type === 'closed' && status.error !== undefined) this.#fail(new AmqpError(320, textOf(status.error)))
    }
  }

  #frame(type: number, channel: number, payload: Uint8Array): boolean {
    if (this.#isClosing) this.#awaitCloseOk(type, channel, payload)
    else if (this.#isCloseReceived || (channel === 0 && type === FrameType.heartbeat)) return true
    else if (channel !== 0 && this.#mustWait(type, channel, payload)) return this.#leaveUnread(channel, payload)
    else if (!this.#isWithinRates(type, channel, payload)) return this.#awaitRates()
    else if (channel === 0) this.#readControl(type, payload)
    else if (!this.#hasRoomFor(type, channel, payload)) return this.#awaitRoom()
    else if (!this.#largeBodies.admits(type, channel, payload)) return this.#awaitBudget()
    else this.#readChannel(type, channel, payload)
    return true
  }

  /** Only a method waits. A message that has begun may hold a part of the node's memory budget, so it is read to its end. */
  #isWithinRates(type: number, channel: number, payload: Uint8Array): boolean {
    if (this.#throttle?.rates === undefined || type !== FrameType.method) return true
    return this.#throttle.admits(this.#trafficKindOf(type, channel, payload), () => this.#stream.resume('rates'))
  }

  #count(type: number, channel: number, payload: Uint8Array): void {
    if (this.#throttle?.rates !== undefined)
      this.#throttle.take(
        this.#trafficKindOf(type, channel, payload),
        Number(type === FrameType.method),
        payload.length,
      )
  }

  #trafficKindOf(type: number, channel: number, payload: Uint8Array): TrafficKind {
    if (channel === 0 || (type === FrameType.method && SETTLING.includes(nameOf(payload)))) return 'upkeep'
    return this.#channels.get(channel)?.isFromWorker(type, payload) ? 'upkeep' : 'messages'
  }

  #awaitRates(): false {
    this.#stream.pause('rates')
    return false
  }

  /** Whether the node's budget of requests allows this frame. A message needs room only with its last frame. */
  #hasRoomFor(type: number, channel: number, { length }: Uint8Array): boolean {
    if (this.#options.requestBudget.hasRoom) return true
    const bytes = type === FrameType.body ? this.#channels.get(channel)?.sizeCompletedBy(length) : 0
    return bytes === undefined || this.#share.allows(this.#bytesInProgress + bytes)
  }

  get #bytesInProgress(): number {
    return this.#pendingBytes + PENDING_METHOD_BYTES * this.#pendingMethods
  }

  /** The methods of a client that does not read are not counted: they may wait behind a `basic.get` indefinitely. */
  #updateShare(): void {
    this.#share.set(this.#stream.isCongested ? 0 : this.#bytesInProgress)
  }

  #awaitRoom(): false {
    this.#options.requestBudget.onRoom(() => this.#stream.resume('requests'))
    this.#stream.pause('requests')
    return false
  }

  /** Leaves the message's body in the socket until other large messages free the memory budget. */
  #awaitBudget(): false {
    this.#options.largeBodies.onFreed(() => this.#stream.resume('budget'))
    this.#stream.pause('budget')
    return false
  }

  #mustWait(type: number, channel: number, payload: Uint8Array): boolean {
    const [isDiskFull, level] = [this.#options.isDiskFull(), this.#options.memoryLevel()]
    if ((!isDiskFull && level === 'none') || !isPublish(type, payload)) return false
    return this.#channels.get(channel)?.mayPublish(payload, isDiskFull || level === 'critical') !== true
  }

  /** Pauses reading at a publish until the cluster accepts messages again. */
  #leaveUnread(channel: number, payload: Uint8Array): false {
    this.#blockedAt = { channel, payload: Uint8Array.from(payload) }
    const reason = this.#options.isDiskFull() ? 'low on disk' : 'low on memory'
    if (this.#agreement?.supportsBlocked === true) this.#stream.send(0, { name: 'connection.blocked', reason })
    this.#stream.pause('blocked')
    this.#cancelBlockedTimer()
    if (this.#stream.isConnected) {
      this.#cancelBlockedTimer = every(this.#options.clock, PROBE_MS, () => this.#stream.heartbeat())
    } else this.#limitBlockedWait()
    return false
  }

  /**
   * Limits how long a blocked connection is kept after its client has disconnected. Otherwise such clients would hold
   * their connection slots and unacknowledged messages forever.
   */
  #limitBlockedWait(): void {
    if (this.#blockedAt === undefined) return
    this.#cancelBlockedTimer()
    this.#cancelBlockedTimer = this.#options.clock.setTimer(BLOCKED_MS_MAX, () => {
      this.#options.logger.warn(
        'publishers are blocked, so the last messages of a disconnected AMQP client are dropped',
      )
      this.#stream.end()
    })
  }

  #readControl(type: number, payload: Uint8Array): void {
    this.#count(type, 0, payload)
    try {
      this.#control.read(type, payload)
    } catch (error) {
      this.#fail(error, type === FrameType.method ? nameOf(payload) : undefined)
    }
  }

  #readChannel(type: number, number: number, payload: Uint8Array): void {
    this.#count(type, number, payload)
    const frames = this.#channels.get(number) ?? this.#addChannel(number)
    if (frames === undefined) return
    const before = frames.unfinishedBytes
    frames.read(type, payload)
    this.#unfinishedBytes += frames.unfinishedBytes - before
    if (type !== FrameType.header && frames.unfinishedBytes === 0) this.#largeBodies.ended(number)
    if (this.#unfinishedBytes > UNFINISHED_BYTES_MAX) {
      this.#fail(new AmqpError(506, `the messages that are not complete have more than ${UNFINISHED_BYTES_MAX} bytes`))
    }
  }

  #addChannel(number: number): ChannelFrames | undefined {
    const agreement = this.#agreement
    if (agreement === undefined) {
      this.#fail(new AmqpError(503, "expected 'connection.open', got a method of a channel"))
      return undefined
    }
    const { channelMax, client, supportsCancelNotify, user, host } = agreement
    if (this.#channels.size >= channelMax) {
      const limit = `the negotiated channel_max (${channelMax})`
      this.#fail(new AmqpError(530, `number of channels opened (${this.#channels.size}) has reached ${limit}`))
      return undefined
    }
    if (this.#channels.size >= CRITICAL_CHANNELS_MAX && this.#options.memoryLevel() === 'critical') {
      this.#fail(
        new AmqpError(
          506,
          `the cluster is low on memory, and this connection has ${counted(this.#channels.size, 'channel')}`,
        ),
      )
      return undefined
    }
    const stream = this.#stream
    const frames = new ChannelFrames(number, {
      clock: this.#options.clock,
      client,
      user,
      host,
      supportsCancelNotify,
      uncommitted: this.#uncommitted,
      requestMemory: this.#requestMemory,
      deletions: this.#deletions,
      connectionClosed: this.#closed.signal,
      stream,
      isConnected: () => stream.isConnected && !this.#isClosing,
      openChannel: this.#options.openChannel,
      bodyBytesMax: this.#options.bodyBytesMax,
      fail: (error, cause) => this.#fail(error, cause, frames),
      closed: () => {
        this.#channels.delete(number)
        this.#largeBodies.ended(number)
      },
      addPendingBytes: (bytes) => this.#addPendingBytes(bytes),
      acquires: () => {
        this.#hasAcquired = true
      },
    })
    this.#channels.set(number, frames)
    return frames
  }

  #addPendingBytes(bytes: number): void {
    this.#pendingBytes += bytes
    this.#pendingMethods += Math.sign(bytes)
    this.#updateShare()
    this.#largeBodies.addPending(bytes)
    if (this.#pendingBytes > PENDING_BYTES_MAX) this.#stream.pause('undecided')
    else if (this.#pendingBytes <= PENDING_BYTES_MAX / 2) this.#stream.resume('undecided')
  }

  #receive(method: Method): void {
    switch (method.name) {
      case 'connection.close':
        return this.#acceptClose()
      case 'connection.close-ok':
        return
      case 'connection.update-secret':
        if (this.#agreement === undefined) return this.#negotiation.receive(method)
        return void this.#updateSecret(this.#agreement.client, Buffer.from(method.newSecret).toString())
      default:
        if (this.#agreement !== undefined)
          throw new AmqpError(504, `'${method.name}' has no meaning here on an open connection`)
        this.#negotiation.receive(method)
    }
  }

  /** Reading pauses meanwhile, so a client has at most one check pending. */
  async #updateSecret(client: Client, secret: string): Promise<void> {
    this.#stream.pause('login')
    try {
      await this.#options.updateSecret(client, secret)
      if (!this.#isClosing) this.#stream.send(0, { name: 'connection.update-secret-ok' })
      this.#stream.resume('login')
    } catch (error) {
      const isRefused = hasCode(error, 'Unauthorized') || hasCode(error, 'Forbidden')
      const reason = isRefused ? new AmqpError(530, `New secret was refused: ${textOf(error)}`) : error
      this.#fail(reason, 'connection.update-secret')
    }
  }

  #acceptClose(): void {
    if (this.#isCloseReceived) return
    this.#isCloseReceived = true
    const released = this.#release()
    // The channels wait for their publishes. A client that has only published need not wait for another commit.
    void (this.#hasAcquired ? released : this.#channelsClosed!).then(() => {
      if (!this.#stream.isConnected) return this.#stream.end()
      this.#heartbeats?.stop()
      this.#stream.send(0, { name: 'connection.close-ok' })
      // The node waits for the client to close the socket. Go's client reports an error if the node closes it first.
      this.#awaitClient()
    })
  }

  /**
   * Closes the channel for what AMQP calls a soft error, and otherwise the connection. `cause` is the failed method.
   */
  #fail(reason: unknown, cause?: MethodName, frames?: ChannelFrames): void {
    if (this.#isClosing) return
    const error = this.#errorOf(reason)
    const numbers = cause === undefined ? { classId: 0, methodId: 0 } : numbersOf(cause)
    if (frames !== undefined && !error.isHard) return frames.reject(error, numbers)
    const { code: replyCode, replyText } = error
    this.#stream.send(0, { name: 'connection.close', replyCode, replyText, ...numbers })
    this.#awaitClient()
    void this.#release()
  }

  #awaitClient(): void {
    this.#isClosing = true
    this.#cancelTimer()
    this.#cancelTimer = this.#options.clock.setTimer(CLOSE_MS, () => this.#stream.end())
    // Resume reading, since the client's `connection.close-ok` may follow frames that are still unread.
    this.#stream.resumeAll()
  }

  #errorOf(reason: unknown): AmqpError {
    if (reason instanceof AmqpError) return reason
    // A MeshError means that the cluster cannot serve this client now. The code 320 invites it to reconnect.
    if (reason instanceof MeshError) return new AmqpError(320, textOf(reason), { cause: reason })
    this.#options.logger.error('an AMQP connection failed', { error: reason })
    return new AmqpError(541, 'internal error; see the log of the node', { cause: reason })
  }

  /** After the node's `connection.close`, all frames are dropped except the client's close and close-ok. */
  #awaitCloseOk(type: number, channel: number, payload: Uint8Array): void {
    if (type !== FrameType.method || channel !== 0) return
    const name = nameOf(payload)
    if (name === 'connection.close') this.#acceptClose()
    if (name === 'connection.close-ok') this.#stream.end()
  }

  /** Never rejects. */
  #release(): Promise<void> {
    this.#channelsClosed ??= this.#closeChannels()
    this.#released ??= this.#channelsClosed.then(() => {
      this.#closed.abort()
      const { client } = this.#negotiation
      const end = client && endSession(client, this.#options.exclusiveQueuesOf)
      this.#sessionClosed = end?.closed
      return end?.released
    })
    return this.#released
  }

  async #closeChannels(): Promise<void> {
    const channels = [...this.#channels.values()]
    // Let all channels finish their pending methods before closing any. Closing a channel may auto-delete a queue or
    // exchange that another channel still needs.
    await Promise.all(channels.map((frames) => frames.drain()))
    await Promise.all(channels.map((frames) => frames.close()))
  }
}

function isPublish(type: number, payload: Uint8Array): boolean {
  return type === FrameType.method && nameOf(payload) === 'basic.publish'
}
