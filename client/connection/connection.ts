/**
 * Keeps the client connected to one of its servers, one socket after another. It performs the handshake, reconnects
 * over the server list with exponential backoff and full jitter, and hands the session over to another server before
 * the connected node stops. dialer.ts opens the sockets, and handover.ts carries out the handover. The connection
 * handles hello, welcome, goodbye, fault and heartbeat frames, and passes all others to the session.
 *
 * Only the server list and each server's last error outlive a socket.
 */
import { type ErrorCode, MeshError } from '../../wire/errors.ts'
import { FrameKind, PROTOCOL_VERSION } from '../../wire/frame.ts'
import type { Fault, Goodbye, Hello, Welcome } from '../../wire/frames/session.ts'
import { decodeSessionFrame, encodeSessionFrame, heartbeatFrame } from '../../wire/frames/session.ts'
import type { Clock } from '../base/clock.ts'
import { meshErrorOf } from '../base/errors.ts'
import type { Settings } from '../base/options.ts'
import type { StatusFeed } from '../base/status.ts'
import { Dial } from './dialer.ts'
import { FormerLine } from './draining-socket.ts'
import { Move } from './handover.ts'
import { Liveness } from './heartbeat.ts'
import { Failures } from './server-errors.ts'
import { Line, type LineUser } from './server-socket.ts'
import { shownServer } from './server-url.ts'
import type { OpenSocket } from './socket.ts'

/** Time from hello to welcome, milliseconds. An election fits into it. */
const WELCOME_MS = 5_000
/**
 * The same while some servers have not been tried yet. A server that accepts connections and never responds must not
 * keep the client from the others.
 */
const FIRST_WELCOME_MS = 2_000
/** The same when the node has to verify a password. That is slow, and other logins may be queued. */
const PASSWORD_MS = 15_000
/** A connection that lived shorter than this does not reset the count of failed attempts, milliseconds. */
const STABLE_MS = 2_000
/**
 * The shortest heartbeat interval that the client accepts, milliseconds. A shorter one would keep it permanently busy.
 */
const HEARTBEAT_MS_MIN = 10
/** Faults after which another attempt cannot help. */
const FATAL: readonly ErrorCode[] = ['Unauthorized', 'UnsupportedVersion', 'LimitExceeded']
/** Faults about a frame that the client has sent. */
const REFUSALS: readonly ErrorCode[] = ['Protocol', 'PayloadTooLarge']

/** The callbacks of the connection, which the session implements. */
export interface ConnectionUser {
  /** Returns the hello for a socket that has just opened. */
  hello(): Hello
  /** May throw MeshError Protocol; the socket is then dropped. */
  attached(welcome: Welcome): void
  /**
   * A frame has arrived on an attached socket. `isFormer` is true for the socket that the client has moved away from.
   * An error thrown here ends the socket, not the client.
   */
  receive(frame: Uint8Array, isFormer: boolean): void
  /** Pauses all sending. Calls `done` when the responses that only this attachment can give have arrived. */
  silence(done: () => void): void
  /** Resumes sending. `wasHelloSent` is true if another node may have taken the session over. */
  speak(inDoubt: boolean): void
  /** Stops sending requests. Calls `done` when all requests in both directions have their replies. */
  rest(done: () => void): void
  /** Called when the node has ended the attachment because it rejected a frame of this client. `detached` follows. */
  refused(error: MeshError): void
  detached(): void
  /** The session of the last hello no longer exists. The next hello opens a new one. */
  sessionLost(): void
  /** The connection has given up, and makes no further attempt. */
  gaveUp(error: MeshError): void
}

type State = 'idle' | 'waiting' | 'opening' | 'attached' | 'closed'

export class Connection {
  readonly #settings: Settings
  readonly #openSocket: OpenSocket
  readonly #clock: Clock
  readonly #feed: StatusFeed
  readonly #user: ConnectionUser
  #state: State = 'idle'
  /** Opens the next socket. */
  #dial: Dial | undefined
  /** The socket that is attached, or waits for its welcome. */
  #line: Line | undefined
  readonly #former: FormerLine
  #move: Move | undefined
  /** True if the node is stopping and no other server accepts the client. */
  #isLeaving = false
  #server = 0
  /** Attempts since the last stable connection. */
  #attempts = 0
  #everAttached = false
  #attachedMs = 0
  /** When the last attachment was lost; undefined while the client is attached. */
  #lostMs: number | undefined
  /** The last error of each server. Empty once attached. */
  readonly #failures = new Failures()
  #cancelTimer = () => {}
  readonly #liveness: Liveness
  /** Whether the last hello named a session. */
  #resuming = false

  constructor(settings: Settings, openSocket: OpenSocket, clock: Clock, feed: StatusFeed, user: ConnectionUser) {
    this.#settings = settings
    this.#openSocket = openSocket
    this.#clock = clock
    this.#feed = feed
    this.#user = user
    this.#liveness = new Liveness(clock)
    this.#former = new FormerLine(
      clock,
      (frame) => user.receive(frame, true),
      (error) => settings.logger.error('the former node sent a frame that cannot be read', { error }),
    )
    this.#server = this.#anyOf(settings.servers.length)
  }

  get attached(): boolean {
    return this.#state === 'attached'
  }

  start(): void {
    this.#open()
  }

  /** Sends a frame. Only allowed while attached. */
  send(frame: Uint8Array): void {
    this.#liveness.spoke()
    this.#line!.send(frame)
  }

  /** Writes the batched frames now, and not at the end of the event-loop turn. */
  flush(): void {
    this.#line?.flush()
  }

  /** Calls back before the next event. Returns false, and never calls back, unless the socket has the method `soon`. */
  soon(callback: () => void): boolean {
    return this.#line?.soon(callback) ?? false
  }

  /** Why there is no connection. */
  get problem(): MeshError {
    return this.#failures.problem
  }

  /** Drops the socket and tries the next server. */
  reset(error: MeshError): void {
    if (this.#state !== 'closed' && this.#state !== 'waiting') this.#lost(error, 'terminate')
  }

  close(): void {
    this.#endMove()
    this.#former.end()
    this.#drop('close')
    this.#state = 'closed'
  }

  #open(): void {
    this.#state = 'opening'
    const { servers } = this.#settings
    const order = servers.map((_, i) => (this.#server + i) % servers.length)
    this.#dial = new Dial(order, this.#clock, {
      dial: (server, user) => this.#openLine(server, user),
      opened: (line) => this.#opened(line),
      failed: (server, error) => this.#failures.add(server, error),
      over: (tried, error) => {
        this.#dial = undefined
        this.#retry(false, error, tried)
      },
      impossible: (server, error) => {
        this.#failures.add(server, error)
        this.#giveUp(error)
      },
    })
    this.#dial.start()
  }

  #openLine(server: number, user: LineUser): Line {
    return new Line(server, this.#settings.servers[server]!, this.#openSocket, user)
  }

  #opened(line: Line): void {
    const { servers } = this.#settings
    this.#dial = undefined
    this.#server = line.server
    this.#line = line
    line.handTo(this.#hearing())
    const hasTicket = this.#settings.password === undefined || this.#everAttached
    const isLast = this.#attempts + 1 >= servers.length
    this.#limitWelcome(!hasTicket ? PASSWORD_MS : isLast ? WELCOME_MS : FIRST_WELCOME_MS)
    this.#greet()
  }

  /** The handlers for the client's current socket. */
  #hearing(): LineUser {
    return {
      onOpen: () => this.#greet(),
      onFrame: (frame) => this.#receive(frame),
      onClose: (error) => this.#lost(error, 'none'),
    }
  }

  #limitWelcome(limitMs: number): void {
    const { url } = this.#line!
    this.#cancelTimer = this.#clock.setTimer(limitMs, () => {
      const problem = `${url}: no welcome within ${limitMs} ms`
      this.#lost(new MeshError('NoQuorum', problem, { outcome: 'not-applied' }), 'terminate')
    })
  }

  #greet(): void {
    const hello = this.#user.hello()
    this.#resuming = hello.session !== undefined
    this.#line!.send(encodeSessionFrame(FrameKind.hello, hello))
  }

  #receive(frame: Uint8Array): void {
    this.#liveness.heard()
    try {
      switch (frame[0]) {
        case FrameKind.heartbeat:
          return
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
          if (this.#state === 'attached') this.#user.receive(frame, false)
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
    this.#cancelTimer()
    this.#user.attached(welcome)
    this.#state = 'attached'
    this.#everAttached = true
    this.#attachedMs = this.#clock.now()
    this.#failures.clear()
    const { url } = this.#line!
    this.#liveness.watch(
      welcome.heartbeatMs,
      this.#line!,
      () => this.#line!.send(heartbeatFrame),
      () => this.#lost(new MeshError('Connection', `${url} has gone silent`), 'terminate'),
    )
    if (this.#lostMs !== undefined) {
      const afterMs = Math.round(this.#attachedMs - this.#lostMs)
      this.#lostMs = undefined
      this.#settings.logger.warn('connected again', { server: url, node: welcome.node, afterMs })
    }
    this.#feed.tell({ type: 'connected', server: url, node: welcome.node, session: welcome.session })
  }

  #fault({ code, message }: Fault): void {
    const error = meshErrorOf(code, `${this.#line!.url}: ${message}`)
    this.#failures.add(this.#server, error)
    if (this.#state === 'opening' && this.#resuming && error.code === 'SessionLost') {
      this.#drop('close')
      this.#user.sessionLost()
      this.#feed.tell({ type: 'sessionLost' })
      this.#open()
    } else if (FATAL.includes(error.code) && !this.#everAttached) {
      this.#drop('close')
      this.#giveUp(error)
    } else {
      if (this.#state === 'attached' && REFUSALS.includes(error.code)) this.#user.refused(error)
      this.#lost(error, 'close')
    }
  }

  /**
   * Starts a handover, because the node will stop soon. The first server to try is chosen at random, so that not all
   * clients move to the same one.
   */
  #goodbye({ graceMs }: Goodbye): void {
    if (this.#state !== 'attached' || this.#move !== undefined || this.#isLeaving) return
    const { servers, logger } = this.#settings
    logger.info('the node stops', { server: this.#line!.url, graceMs })
    const first = this.#anyOf(servers.length - 1)
    const others = servers.slice(1).map((_, i) => {
      return (this.#server + 1 + ((first + i) % (servers.length - 1))) % servers.length
    })
    const user = this.#user
    this.#move = new Move(others, this.#clock, {
      dial: (server, lineUser) => this.#openLine(server, lineUser),
      silence: (done) => user.silence(done),
      speak: (inDoubt) => user.speak(inDoubt),
      leave: () => this.send(encodeSessionFrame(FrameKind.leave, { ends: false })),
      hello: () => user.hello(),
      arrived: (line, welcome) => this.#arrived(line, welcome),
      failed: (server, error) => this.#failures.add(server, error),
      stranded: () => this.#stranded(),
    })
    this.#move.start()
  }

  #parted(): void {
    this.#move?.parted()
    const line = this.#line
    if (!this.#isLeaving) return
    this.#user.rest(() => {
      const error = new MeshError('Connection', `${line!.url}: the node stops`)
      if (this.#isLeaving && this.#line === line) this.#lost(error, 'close')
    })
  }

  #arrived(line: Line, welcome: Uint8Array): void {
    this.#liveness.stop()
    this.#former.listenTo(this.#line!)
    this.#take(line)
    this.#receive(welcome)
  }

  #take(line: Line): void {
    this.#move = undefined
    this.#state = 'opening'
    this.#line = line
    this.#server = line.server
    this.#resuming = true
    line.handTo(this.#hearing())
  }

  /**
   * Called when no other server accepts the client. It drains its pending calls, disconnects, and keeps reconnecting.
   */
  #stranded(): void {
    this.#move = undefined
    // Without reconnects the client ends with this socket, so it stays connected for as long as it can.
    if (this.#settings.reconnect === false) return
    this.#isLeaving = true
    this.send(encodeSessionFrame(FrameKind.leave, { ends: true }))
  }

  #lost(error: MeshError, how: 'close' | 'terminate' | 'none'): void {
    const wasAttached = this.#state === 'attached'
    this.#failures.add(this.#server, error)
    const next = this.#move?.release()
    this.#drop(how)
    if (wasAttached) {
      if (this.#clock.now() - this.#attachedMs >= STABLE_MS) this.#attempts = 0
      const server = shownServer(this.#settings.servers[this.#server]!)
      this.#feed.tell({ type: 'disconnected', server, error })
      this.#settings.logger.warn('the connection was lost', { server, reason: error.message })
      this.#lostMs = this.#clock.now()
      this.#user.detached()
    }
    // The application may have closed the client in response to `detached`.
    if (this.#state === 'closed') return next?.line.drop('close')
    if (next === undefined) return this.#retry(wasAttached, error, 1)
    this.#take(next.line)
    this.#limitWelcome(WELCOME_MS)
    if (next.stage === 'silent') this.#greet()
  }

  /** `tried` is the number of servers that have failed since the last attempt began. */
  #retry(wasAttached: boolean, error: MeshError, tried: number): void {
    const { reconnect, servers } = this.#settings
    const round = Math.floor(this.#attempts / servers.length)
    if (reconnect === false && (wasAttached || this.#everAttached || this.#attempts + tried >= servers.length)) {
      return this.#giveUp(error)
    }
    this.#attempts += tried
    this.#server = (this.#server + tried) % servers.length
    const { initialMs, maxMs } = reconnect === false ? { initialMs: 0, maxMs: 0 } : reconnect
    // After a stopping node the client tries the next server at once. It backs off only if all servers are stopping.
    const isAtOnce = error.code === 'Draining' && this.#attempts % servers.length !== 0
    // Full jitter: clients that lost the same node do not reconnect at the same moment.
    const delayMs = isAtOnce ? 0 : this.#clock.random() * Math.min(maxMs, initialMs * 2 ** round)
    this.#state = 'waiting'
    this.#feed.tell({ type: 'reconnecting', attempt: this.#attempts, delayMs, error })
    this.#cancelTimer = this.#clock.setTimer(delayMs, () => this.#open())
  }

  #giveUp(error: MeshError): void {
    this.close()
    this.#user.gaveUp(error)
  }

  /** Picks the first of `count` servers at random, so that clients that start or move together spread over the servers. */
  #anyOf(count: number): number {
    return this.#settings.serverOrder === 'listed' ? 0 : Math.floor(this.#clock.random() * count)
  }

  /** Drops the socket and the timers. None of their events is handled after this. */
  #drop(how: 'close' | 'terminate' | 'none'): void {
    this.#dial?.stop()
    this.#dial = undefined
    this.#liveness.stop()
    this.#cancelTimer()
    this.#cancelTimer = () => {}
    this.#move = undefined
    this.#isLeaving = false
    this.#line?.drop(how)
    this.#line = undefined
    this.#state = 'waiting'
  }

  #endMove(): void {
    this.#move?.release()?.line.drop('close')
    this.#move = undefined
  }
}
