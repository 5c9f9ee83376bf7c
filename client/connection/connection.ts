/**
 * Keeps the client connected to one of its servers, one socket after another. It performs the handshake, reconnects
 * over the server list with exponential backoff and full jitter, and hands the session over to another server before
 * the connected node stops. dialer.ts opens the sockets, and handover.ts carries out the handover. The connection
 * handles hello, welcome, goodbye, parted, fault and heartbeat frames, and passes all others to the session.
 */

import { type ErrorCode, MeshError } from '../../wire/errors.ts'
import { FrameKind, PROTOCOL_VERSION } from '../../wire/frame.ts'
import {
  clockInHeartbeat,
  decodeSessionFrame,
  encodeSessionFrame,
  type Fault,
  type Goodbye,
  type Hello,
  heartbeatFrame,
  versionInHeartbeat,
  type Welcome,
} from '../../wire/frames/session.ts'
import { TIMER_MS_MAX } from '../../wire/limits.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { PREVIOUS_RELEASE, RELEASE } from '../../wire/release.ts'
import type { Clock } from '../base/clock.ts'
import type { Settings } from '../base/connect-options.ts'
import { meshErrorOf } from '../base/errors.ts'
import type { StatusFeed } from '../base/status.ts'
import { Dialer } from './dialer.ts'
import { DrainingSocket } from './draining-socket.ts'
import { Handover, handoverOrder } from './handover.ts'
import { Heartbeat, type Silence } from './heartbeat.ts'
import { LoginRefusals } from './login-refusals.ts'
import { ServerErrors } from './server-errors.ts'
import { ServerSocket, type SocketCallbacks } from './server-socket.ts'
import { shownServer } from './server-url.ts'
import type { OpenSocket } from './socket.ts'
import { TokenSource } from './token-source.ts'

/** How long the client waits for `welcome` after its `hello`, milliseconds. Longer than a leader election. */
const WELCOME_MS = 5_000
/**
 * A shorter timeout for the node's `welcome` frame, used while other servers remain to be tried. Without it, a server
 * that accepts connections but never responds would delay the attempts on the other servers.
 */
const FIRST_WELCOME_MS = 2_000
/**
 * The timeout from hello to welcome for the client's first login with a password, milliseconds. It is long, because
 * verifying a password is slow and logins may be queued.
 */
const PASSWORD_MS = 15_000
/** How long before its certificate expires a client reconnects with the renewed one, at most, milliseconds. */
const CERTIFICATE_MARGIN_MS = 30_000
/** A connection must last this long to reset the reconnect backoff, milliseconds. */
const STABLE_MS = 2_000
/** The shortest heartbeat interval that the client accepts from a node, milliseconds. It bounds the client's load. */
const HEARTBEAT_MS_MIN = 10
/**
 * The error codes that make the initial `connect` fail at once. A client that has been connected before keeps
 * reconnecting after these errors.
 */
const FATAL: readonly ErrorCode[] = ['Unauthorized', 'UnsupportedVersion', 'LimitExceeded']
/** The error codes with which a node rejects a frame that this client has sent. */
const REJECTIONS: readonly ErrorCode[] = ['Protocol', 'PayloadTooLarge']

export interface ConnectionCallbacks {
  hello(): Hello
  /** Sends a new token to the node, for the attached session. */
  renewLogin(token: string): Promise<{ readonly expiresInMs?: number }>
  /** Called with the node's welcome. If it throws MeshError Protocol, the socket is dropped. */
  attached(welcome: Welcome): void
  /** Called with the cluster's time from each welcome and heartbeat. */
  clockRead(clockMs: number, machineVersion?: number): void
  /**
   * A frame has arrived on an attached socket. `isPreviousNode` is true for the socket that the client has moved away
   * from. An error thrown here ends the socket, not the client.
   */
  receive(frame: Uint8Array, isPreviousNode: boolean): void
  /** Pauses sending before the client changes nodes. Calls `done` once the node has confirmed settles and broadcasts. */
  pauseSending(done: () => void): void
  /**
   * Resumes sending on the old socket after a failed handover. `wasHelloSent` is true if the other node got a hello,
   * and so may have taken the session over.
   */
  resumeSending(wasHelloSent: boolean): void
  /** Stops sending requests. Calls `done` when all requests that the client has sent or received have their replies. */
  drainRequests(done: () => void): void
  /**
   * Called when the node closes the connection because a frame of this client violated the protocol or was too large.
   * `detached` is called next.
   */
  rejected(error: MeshError): void
  detached(): void
  /** Called when the session that the client tried to resume no longer exists. The next hello frame opens a new one. */
  sessionLost(): void
  /**
   * Called each time that a node refuses the client's login, once the login counts as revoked (login-refusals.ts). The
   * client keeps trying to connect.
   */
  loginRevoked(error: MeshError): void
  gaveUp(error: MeshError): void
}

type State = 'idle' | 'waiting' | 'opening' | 'attached' | 'suspended' | 'closed'

export class Connection {
  readonly #settings: Settings
  readonly #openSocket: OpenSocket
  readonly #clock: Clock
  readonly #feed: StatusFeed
  readonly #callbacks: ConnectionCallbacks
  #state: State = 'idle'
  /** Undefined between attempts to connect. */
  #dialer: Dialer | undefined
  /** The current socket. It is either attached, or still waiting for the node's welcome frame. */
  #socket: ServerSocket | undefined
  readonly #previous: DrainingSocket
  #handover: Handover | undefined
  /** True if the node is stopping and no other server accepts the client. */
  #isLeaving = false
  /** How many `leave` frames the stopping node has yet to answer. */
  #openLeaves = 0
  #server = 0
  /** The number of failed attempts to connect since the last stable connection. It determines the reconnect backoff. */
  #attempts = 0
  #everAttached = false
  #attachedMs = 0
  /** When the last attachment was lost; undefined while the client is attached. */
  #lostMs: number | undefined
  /** The last connection error of each server. It is cleared when the client attaches. */
  readonly #serverErrors = new ServerErrors()
  #cancelTimer = () => {}
  readonly #heartbeat: Heartbeat
  readonly #refusals: LoginRefusals
  readonly #tokens: TokenSource
  #resuming = false
  #wasAttachedAtSuspension = false

  constructor(
    settings: Settings,
    openSocket: OpenSocket,
    clock: Clock,
    feed: StatusFeed,
    callbacks: ConnectionCallbacks,
  ) {
    this.#settings = settings
    this.#openSocket = openSocket
    this.#clock = clock
    this.#feed = feed
    this.#callbacks = callbacks
    this.#heartbeat = new Heartbeat(clock)
    this.#refusals = new LoginRefusals(settings.servers.length)
    this.#tokens = new TokenSource(settings, clock, (token) => callbacks.renewLogin(token))
    this.#previous = new DrainingSocket(
      clock,
      (frame) => callbacks.receive(frame, true),
      (error) => settings.logger.error('the former node sent a frame that cannot be read', { error }),
    )
    this.#server = this.#anyOf(settings.servers.length)
  }

  get attached(): boolean {
    return this.#state === 'attached'
  }

  get silence(): Silence {
    return this.#heartbeat
  }

  get token(): string | undefined {
    return this.#tokens.current
  }

  start(): void {
    this.#open()
  }

  /** Only allowed while attached. */
  send(frame: Uint8Array): void {
    this.#heartbeat.sent()
    this.#socket!.send(frame)
  }

  /** True if `send` keeps no reference to a large frame, so that the caller may reuse its buffer (see `Socket`). */
  get isInProcess(): boolean {
    return this.#socket?.isInProcess ?? false
  }

  get copiesLargeFrames(): boolean {
    return this.#socket?.copiesLargeFrames ?? false
  }

  /** Writes the batched frames now, and not at the end of the event-loop turn. */
  flush(): void {
    this.#socket?.flush()
  }

  /**
   * Schedules `callback` to run after the current code and before the next event. Urgent frames use this to avoid
   * waiting for the end of the event-loop turn. Returns false, and schedules nothing, if the socket lacks support.
   */
  soon(callback: () => void): boolean {
    return this.#socket?.soon(callback) ?? false
  }

  get problem(): MeshError {
    return this.#serverErrors.problem
  }

  /** Called when a frame waits for the connection. On a virtual clock, the backoff would not end by itself. */
  skipVirtualBackoff(): void {
    if (this.#state !== 'waiting' || !this.#clock.isVirtual) return
    this.#cancelTimer()
    this.#open()
  }

  /** Called when the network is back. Neither the backoff nor a socket that was opened without it is worth waiting for. */
  dialNow(): void {
    if (this.#state !== 'waiting' && this.#dialer === undefined) return
    this.#drop('close')
    this.#attempts = 0
    this.#open()
  }

  /** Closes the sockets, and opens none until `resume`. The application hears of it only then, if its page returns. */
  suspend(): void {
    const wasAttached = this.attached
    this.close()
    this.#state = 'suspended'
    if (wasAttached) this.#callbacks.detached()
    this.#wasAttachedAtSuspension = wasAttached
  }

  /** `isSessionEnded` is true if the client has ended its session before `suspend`. */
  resume(isSessionEnded: boolean): void {
    if (this.#state !== 'suspended') return
    const server = shownServer(this.#settings.servers[this.#server]!)
    const error = new MeshError('Connection', 'the page was left')
    this.#serverErrors.add(this.#server, error)
    if (this.#wasAttachedAtSuspension) this.#feed.emit({ type: 'disconnected', server, error })
    if (this.#settings.reconnect === false && this.#everAttached) return this.#giveUp(error)
    this.#attempts = 0
    if (isSessionEnded) this.#startNewSession()
    else this.#open()
  }

  close(): void {
    this.#endHandover()
    this.#previous.end()
    this.#drop('close')
    this.#state = 'closed'
  }

  #open(): void {
    this.#state = 'opening'
    this.#tokens.refresh((error) => {
      if (error === undefined) return this.#dial()
      this.#serverErrors.add(this.#server, error)
      this.#retry(false, error, this.#settings.servers.length)
    })
  }

  #dial(): void {
    const { servers } = this.#settings
    const order = servers.map((_, i) => (this.#server + i) % servers.length)
    this.#dialer = new Dialer(order, this.#clock, {
      dial: (server, callbacks) => this.#openServerSocket(server, callbacks),
      opened: (socket) => this.#opened(socket),
      failed: (server, error) => this.#serverErrors.add(server, error),
      allFailed: (tried, error) => {
        this.#dialer = undefined
        this.#retry(false, error, tried)
      },
      invalidAddress: (server, error) => {
        this.#serverErrors.add(server, error)
        this.#giveUp(error)
      },
    })
    this.#dialer.start()
  }

  #openServerSocket(server: number, callbacks: SocketCallbacks): ServerSocket {
    return new ServerSocket(server, this.#settings.servers[server]!, this.#openSocket, callbacks)
  }

  #opened(socket: ServerSocket): void {
    const { servers } = this.#settings
    this.#dialer = undefined
    this.#server = socket.server
    this.#socket = socket
    socket.setCallbacks(this.#socketCallbacks())
    const hasTicket = this.#settings.password === undefined || this.#everAttached
    const isLast = this.#attempts + 1 >= servers.length
    this.#limitWelcome(!hasTicket ? PASSWORD_MS : isLast ? WELCOME_MS : FIRST_WELCOME_MS)
    this.#sendHello()
  }

  #socketCallbacks(): SocketCallbacks {
    return {
      onOpen: () => this.#sendHello(),
      onFrame: (frame) => this.#receive(frame),
      onClose: (error) => this.#lost(error, 'none'),
    }
  }

  #limitWelcome(limitMs: number): void {
    const { url } = this.#socket!
    this.#cancelTimer = this.#clock.setTimer(limitMs, () => {
      const problem = `${url}: no welcome within ${limitMs} ms`
      this.#lost(new MeshError('NoQuorum', problem, { outcome: 'not-applied' }), 'terminate')
    })
  }

  #sendHello(): void {
    const hello = this.#callbacks.hello()
    this.#resuming = hello.session !== undefined
    this.#socket!.send(encodeSessionFrame(FrameKind.hello, hello))
  }

  #receive(frame: Uint8Array): void {
    this.#heartbeat.received()
    try {
      switch (frame[0]) {
        case FrameKind.heartbeat:
          return this.#callbacks.clockRead(clockInHeartbeat(frame), versionInHeartbeat(frame))
        case FrameKind.fault:
          return this.#fault(decodeSessionFrame(frame) as Fault)
        case FrameKind.welcome: {
          if (this.#state !== 'opening') throw new MeshError('Protocol', 'the node sent a second welcome')
          return this.#welcome(decodeSessionFrame(frame) as Welcome)
        }
        case FrameKind.goodbye:
          return this.#goodbye(decodeSessionFrame(frame) as Goodbye)
        case FrameKind.parted:
          return this.#parted()
        default:
          if (this.#state === 'attached') this.#callbacks.receive(frame, false)
      }
    } catch (error) {
      const problem = new MeshError('Protocol', 'the node sent a frame that cannot be read', { cause: error })
      this.#settings.logger.error(problem.message, { error })
      this.#lost(problem, 'terminate')
    }
  }

  #welcome(welcome: Welcome): void {
    if (welcome.version !== PROTOCOL_VERSION)
      throw new MeshError('Protocol', `the welcome names protocol version ${welcome.version}`)
    if (!(welcome.heartbeatMs >= HEARTBEAT_MS_MIN))
      throw new MeshError('Protocol', 'the welcome names no valid heartbeat interval')
    if (!(welcome.machineVersion >= MACHINE_VERSION_MIN)) {
      const remedy = `upgrade the cluster and finalize that, or use the SDK or CLI of the cluster's release`
      const message = `this client of ${RELEASE} needs a cluster of ${PREVIOUS_RELEASE} or later: ${remedy}`
      return this.#fault({ code: 'UnsupportedVersion', message })
    }
    this.#cancelTimer()
    this.#callbacks.clockRead(welcome.clockMs)
    this.#callbacks.attached(welcome)
    this.#state = 'attached'
    this.#everAttached = true
    this.#attachedMs = this.#clock.now()
    this.#serverErrors.clear()
    this.#refusals.clear()
    this.#tokens.keepValid(welcome.expiresInMs)
    this.#reconnectBefore(welcome.expiresInMs)
    const { url } = this.#socket!
    this.#heartbeat.watch(
      welcome.heartbeatMs,
      this.#socket!,
      () => this.#socket!.send(heartbeatFrame),
      () => this.#lost(new MeshError('Connection', `${url} has gone silent`), 'terminate'),
    )
    if (this.#lostMs !== undefined) {
      const afterMs = Math.round(this.#attachedMs - this.#lostMs)
      this.#lostMs = undefined
      this.#settings.logger.warn('connected again', { server: url, node: welcome.node, afterMs })
    }
    this.#feed.emit({ type: 'connected', server: url, node: welcome.node, session: welcome.session })
  }

  /**
   * A certificate cannot be replaced on an open socket, and at its expiry the node returns the client's unacknowledged
   * messages. So the client reconnects shortly before then, and resumes its session with the renewed certificate.
   */
  #reconnectBefore(expiresInMs: number | undefined): void {
    const { tls, token, password, reconnect } = this.#settings
    if (tls?.certificate === undefined || (token ?? password) !== undefined || reconnect === false) return
    if (typeof expiresInMs !== 'number' || expiresInMs < STABLE_MS) return
    const delayMs = expiresInMs - Math.min(CERTIFICATE_MARGIN_MS, expiresInMs / 4)
    this.#cancelTimer = this.#clock.setTimer(Math.min(delayMs, TIMER_MS_MAX), () => {
      if (delayMs > TIMER_MS_MAX) return this.#reconnectBefore(expiresInMs - TIMER_MS_MAX)
      this.#lost(new MeshError('Connection', "the client's certificate is about to expire"), 'close')
    })
  }

  #fault({ code, message }: Fault): void {
    const error = meshErrorOf(code, `${this.#socket!.url}: ${message}`)
    this.#serverErrors.add(this.#server, error)
    if (error.code === 'Unauthorized') this.#tokens.refused()
    if (this.#state === 'opening' && this.#resuming && error.code === 'SessionLost') {
      this.#drop('close')
      this.#startNewSession()
    } else if (FATAL.includes(error.code) && !this.#everAttached) {
      this.#drop('close')
      this.#giveUp(error)
    } else {
      if (this.#state === 'attached' && REJECTIONS.includes(error.code)) this.#callbacks.rejected(error)
      this.#lost(error, 'close')
      if (error.code !== 'Unauthorized') return
      // While the token function fails, the node sees an old token, whose refusal says nothing about the login.
      if (this.#tokens.isFailing) this.#refusals.clear()
      else if (this.#refusals.add(this.#clock.now())) this.#callbacks.loginRevoked(error)
    }
  }

  #startNewSession(): void {
    this.#callbacks.sessionLost()
    this.#feed.emit({ type: 'sessionLost' })
    this.#open()
  }

  /** The first server of the handover is chosen at random, so that not all clients move to the same one. */
  #goodbye(goodbye: Goodbye): void {
    if (this.#state !== 'attached' || this.#handover !== undefined || this.#isLeaving) return
    const { servers, logger } = this.#settings
    logger.info('the node stops', { server: this.#socket!.url, graceMs: goodbye.graceMs })
    const order = handoverOrder(servers.length, this.#socket!, this.#anyOf(servers.length - 1))
    this.#openLeaves = 0
    const callbacks = this.#callbacks
    this.#handover = new Handover(order, goodbye, this.#clock, {
      dial: (server, socketCallbacks) => this.#openServerSocket(server, socketCallbacks),
      pauseSending: (done) => callbacks.pauseSending(done),
      resumeSending: (wasHelloSent) => callbacks.resumeSending(wasHelloSent),
      leave: () => this.#leave(false),
      hello: () => callbacks.hello(),
      arrived: (socket, welcome) => this.#arrived(socket, welcome),
      failed: (server, error) => this.#serverErrors.add(server, error),
      allFailed: () => this.#handoverFailed(),
    })
    this.#tokens.refresh(() => this.#handover?.start())
  }

  #leave(ends: boolean): void {
    this.#openLeaves++
    this.send(encodeSessionFrame(FrameKind.leave, { ends }))
  }

  #parted(): void {
    // The answer to the `leave` of a failed attempt says nothing about the frames that were sent since.
    if (--this.#openLeaves > 0) return
    this.#handover?.parted()
    const socket = this.#socket
    if (!this.#isLeaving) return
    this.#callbacks.drainRequests(() => {
      const error = new MeshError('Connection', `${socket!.url}: the node stops`)
      if (this.#isLeaving && this.#socket === socket) this.#lost(error, 'close')
    })
  }

  #arrived(socket: ServerSocket, welcome: Uint8Array): void {
    this.#heartbeat.stop()
    this.#previous.listenTo(this.#socket!)
    this.#adopt(socket)
    this.#receive(welcome)
  }

  #adopt(socket: ServerSocket): void {
    this.#handover = undefined
    this.#state = 'opening'
    this.#socket = socket
    this.#server = socket.server
    this.#resuming = true
    socket.setCallbacks(this.#socketCallbacks())
  }

  /**
   * Called when the connected node is stopping and no other server accepts the session. The client tells the node that
   * it leaves, finishes its pending requests, disconnects, and then keeps reconnecting.
   */
  #handoverFailed(): void {
    this.#handover = undefined
    // With `reconnect: false` the client closes when this socket does, so it stays on the stopping node to the end.
    if (this.#settings.reconnect === false) return
    this.#isLeaving = true
    this.#leave(true)
  }

  #lost(error: MeshError, how: 'close' | 'terminate' | 'none'): void {
    const wasAttached = this.#state === 'attached'
    this.#serverErrors.add(this.#server, error)
    const next = this.#handover?.release()
    this.#drop(how)
    if (wasAttached) {
      if (this.#clock.now() - this.#attachedMs >= STABLE_MS) this.#attempts = 0
      const server = shownServer(this.#settings.servers[this.#server]!)
      this.#feed.emit({ type: 'disconnected', server, error })
      const what = error.code === 'Unauthorized' ? 'the login is no longer accepted' : 'the connection was lost'
      this.#settings.logger.warn(what, { server, reason: error.message })
      this.#lostMs = this.#clock.now()
      this.#callbacks.detached()
    }
    // The application may have closed the client during the `detached` callback above.
    if (this.#state === 'closed') return next?.socket.drop('close')
    if (next === undefined) return this.#retry(wasAttached, error, 1)
    this.#adopt(next.socket)
    this.#limitWelcome(WELCOME_MS)
    if (next.stage === 'paused') this.#sendHello()
  }

  /** `tried` is the number of servers that have failed in the last attempt. */
  #retry(wasAttached: boolean, error: MeshError, tried: number): void {
    const { reconnect, servers } = this.#settings
    const round = Math.floor(this.#attempts / servers.length)
    if (reconnect === false && (wasAttached || this.#everAttached || this.#attempts + tried >= servers.length)) {
      return this.#giveUp(error)
    }
    this.#attempts += tried
    this.#server = (this.#server + tried) % servers.length
    const { initialMs, maxMs } = reconnect === false ? { initialMs: 0, maxMs: 0 } : reconnect
    // If a node refused the client because it is stopping, the next server is tried at once. The client backs off only
    // after each full round over the servers.
    const isAtOnce = error.code === 'Draining' && this.#attempts % servers.length !== 0
    // Full jitter: clients that lost the same node do not reconnect at the same moment.
    const backoffMs = wasAttached && this.#clock.isVirtual ? 0 : Math.min(maxMs, initialMs * 2 ** round)
    const delayMs = isAtOnce ? 0 : this.#clock.random() * backoffMs
    this.#state = 'waiting'
    this.#feed.emit({ type: 'reconnecting', attempt: this.#attempts, delayMs, error })
    this.#cancelTimer = this.#clock.setTimer(delayMs, () => this.#open())
  }

  #giveUp(error: MeshError): void {
    this.close()
    this.#callbacks.gaveUp(error)
  }

  /** The first server to try is random by default, so that clients which connect together spread over the servers. */
  #anyOf(count: number): number {
    return this.#settings.serverOrder === 'listed' ? 0 : Math.floor(this.#clock.random() * count)
  }

  /** Drops the socket and the timers. None of their events is handled after this. */
  #drop(how: 'close' | 'terminate' | 'none'): void {
    this.#tokens.stop()
    this.#dialer?.stop()
    this.#dialer = undefined
    this.#heartbeat.stop()
    this.#cancelTimer()
    this.#cancelTimer = () => {}
    this.#handover = undefined
    this.#isLeaving = false
    this.#socket?.drop(how)
    this.#socket = undefined
    this.#state = 'waiting'
  }

  #endHandover(): void {
    this.#handover?.release()?.socket.drop('close')
    this.#handover = undefined
  }
}
