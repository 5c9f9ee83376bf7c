/**
 * One connection of a Redis client. Its commands take effect and get their replies in the order in which they arrived.
 */

import type { Socket } from 'node:net'
import type { RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { systemClock } from '../../base/clock.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { hasArity, word } from '../../redis-keyspace/base/arguments.ts'
import { error, errorOf, noLogin, refusal, wrongArity } from '../../redis-keyspace/base/errors.ts'
import { ErrorReply, type Reply } from '../../redis-keyspace/base/replies.ts'
import type { BudgetShare } from '../shared/request-budget.ts'
import { ClientDetails } from './client-details.ts'
import { type DeferredArguments, ProtocolError, RequestTooLarge } from './codec/reader.ts'
import { slicesOf } from './codec/slices.ts'
import { ReplyWriter } from './codec/writer.ts'
import type { Connection, QueuedCommands, Request, Services } from './command.ts'
import { commandNameOf } from './command-name.ts'
import { enqueue, QUEUED } from './commands/transactions.ts'
import { execAbort } from './execution/answers.ts'
import { Executor } from './execution/executor.ts'
import { UnknownOutcome } from './execution/frames.ts'
import { ReplyLoad } from './execution/reply-loads.ts'
import type { SharedListener } from './execution/shared-pipelines.ts'
import { TransactionBatch } from './execution/transaction-batch.ts'
import { heldBytesOf } from './held-memory.ts'
import { ConnectionLogin, HTTP_WORDS, KEEP_ALIVE_MS } from './login.ts'
import { type Denial, denialOf } from './permissions.ts'
import { Subscriptions } from './pubsub/subscriptions.ts'
import { RequestQueue } from './request-queue.ts'
import { RedisSocket, type Stall } from './socket.ts'
import { unknownCommand } from './unsupported.ts'
import { WatchedKeys } from './watched-keys.ts'

/** A request may be almost as large as the largest message. The margin is for the encoding of its fields. */
const REQUEST_BYTES_MAX = limits.messageBytesMax - 16 * 1024
/** The size limit for requests of a client that still has to log in. */
const LOGIN_BYTES_MAX = 16 * 1024
/**
 * A request above this size is read only when it fits into the node's budget for large bodies. It must then arrive
 * within `ARRIVAL_MS`.
 */
const LARGE_BYTES = 2 * 1024 * 1024
const ARRIVAL_MS = 60_000
/** The most unsent bytes for a subscriber. This is Redis's default limit for a subscriber's output buffer. */
const SUBSCRIBER_BYTES_MAX = 32 * 1024 * 1024
/** The only commands that a subscriber may send in RESP2. Replies to others could be mistaken for Pub/Sub messages. */
const SUBSCRIBER_COMMANDS = /^([PS]?(UN)?SUBSCRIBE|PING|QUIT|RESET)$/
/**
 * A client that has closed its socket looks like one that has only finished sending, as `nc` does. The latter closes its
 * side right after its last request. A client that does so this much later no longer waits for replies.
 */
const GIVE_UP_MS = 250
/** The commands that run other commands. */
const COMPOSITE = /^(EXEC|EVAL|EVALSHA|FCALL)$/
const DELETING = /^(DEL|UNLINK|GETDEL|FLUSH(DB|ALL)|P?EXPIRE(AT)?|RENAME|[LX]TRIM|[HX]DEL|[LSZ]REM.*|XGROUP)$/

export class RedisConnection implements Connection {
  readonly services: Services
  readonly id: number
  readonly login: ConnectionLogin
  readonly peer: string
  readonly details: ClientDetails
  readonly watched = new WatchedKeys()
  readonly subscriptions: Subscriptions
  readonly load: ReplyLoad
  database = 0
  name: Buffer | undefined
  queued: QueuedCommands | undefined
  /** Resolves when the socket and the session are closed. */
  readonly ended: Promise<void>
  readonly #socket: RedisSocket
  readonly #writer: ReplyWriter
  readonly #address: string | undefined
  readonly #executor: Executor
  /** Aborted when the client's input ends or the connection closes, to end blocking commands such as BLPOP. */
  readonly #stop = new AbortController()
  /** Aborting this controller makes the connection stop waiting for its client to read the replies. */
  readonly #stopWriting = new AbortController()
  #hasInputEnded = false
  /** Whether the client has closed its side while it was waiting for a slow command. */
  #hasGivenUp = false
  /** The node's count of stalls when the connection last became idle. */
  #stallsWhenIdle: number
  /** Whether a waiting request may delete something, and may have waited for the end of a stall (`StallWatch`). */
  #hasOldDeletion = false
  /** Whether the latest input has arrived soon after a stall. */
  #isAfterStall = false
  readonly #input: Socket
  readonly #requests: RequestQueue
  /** An idle connection parses a whole chunk of input before it runs requests, so that they can share a pipeline. */
  #activity: 'idle' | 'parsing' | 'running' = 'idle'
  #onIdle: (() => void) | undefined
  readonly #sharedListener: SharedListener = {
    resolve: (replies) => this.#guarded(() => this.#afterShared(replies)),
    reject: (thrown) => this.#abandon(thrown),
  }
  /** True once the connection is closing, for example after QUIT. No further request is then started. */
  #isClosing = false
  /** The error for malformed input. It is sent after the replies to the requests before that input. */
  #problem: ErrorReply | undefined
  /**
   * Set while a large request holds a part of the node's memory budget: whether it is still arriving or waits to run.
   */
  #large: 'arriving' | 'waiting' | undefined
  /**
   * Pub/Sub messages that are held back while the reply to an EXEC is written. They count towards the subscriber's
   * unsent bytes.
   */
  #pushes: { readonly replies: Reply[]; bytes: number } | undefined
  /**
   * Whether the reply to the last queued command is held back. If EXEC follows at once and is refused, that command gets
   * the cause instead of QUEUED. Redis refuses commands when they are queued, and phpredis raises no error of EXEC itself.
   */
  #owesQueued = false
  /** When the current command began to block, and for how long it was blocked. INFO does not count that time. */
  #blockedSinceMs = 0
  #blockedMs = 0
  /** The connection's part of the node's `heldBudget`. */
  #heldBytes = 0
  readonly #slice = new TimeSlice(systemClock)
  readonly #afterThrottling = () => this.#readOn()
  #cancelTimer = () => {}

  constructor(socket: Socket, services: Services, id: number, backlogs: MemoryBudget) {
    const { host } = services
    this.services = services
    this.id = id
    this.#input = socket
    this.#stallsWhenIdle = host.cluster.stalls
    this.#writer = new ReplyWriter(services.statistics)
    this.#requests = new RequestQueue(services)
    this.load = new ReplyLoad(services.replyLoads)
    this.details = new ClientDetails(socket)
    this.#address = socket.remoteAddress
    this.peer = `${socket.remoteAddress}:${socket.remotePort}`
    this.login = new ConnectionLogin(host, socket, () => this.#close(), this)
    this.subscriptions = new Subscriptions(services, {
      version: () => this.version,
      may: (channel) => this.login.raw !== undefined && host.may(this.login.raw.session, 'subscribe', channel),
      maySee: (name) => this.login.raw !== undefined && host.may(this.login.raw.session, 'see', name),
      push: (reply, payload) => this.#push(reply, payload, socket.writableLength),
      drop: (reason) => this.#drop(reason),
    })
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
    // A client that has half-closed the socket (finished sending) must still get its replies.
    socket.allowHalfOpen = true
    socket.once('end', () => {
      this.#hasInputEnded = true
      // After a stall of the node, a request and the end of the input are read together, however far apart they were sent.
      const isSlow =
        systemClock.now() - this.details.activeMs > GIVE_UP_MS || host.cluster.stalls > this.#stallsWhenIdle
      this.#hasGivenUp = this.#activity === 'running' && isSlow && !this.#socket.hasBacklog
      this.#stop.abort()
      if (this.#activity === 'idle') this.#readOn()
    })
    const { promise: isClosed, resolve: closed } = Promise.withResolvers<void>()
    this.ended = isClosed.then(() => this.#release())
    this.#socket = new RedisSocket(socket, this.#writer, {
      limits: {
        bytesMax: () => (this.login.isNeeded && !this.login.mayUseCertificate ? LOGIN_BYTES_MAX : REQUEST_BYTES_MAX),
        admits: (bytes) => this.#admits(bytes),
        // Do not parse further requests until a pending login has finished, since a login raises their size limit.
        mustWait: () =>
          this.#requests.isFull ||
          (this.login.isNeeded && this.#activity !== 'idle') ||
          this.login.throttle?.admits('messages', this.#afterThrottling) === false,
      },
      backlogs,
      sendBudget: host.sendBudget,
      timeoutMs: host.config.handshakeTimeoutMs,
      overflowed: (reason) => this.#drop(reason),
      onFrame: (args, bytes, deferred) => this.#onRequest(args, bytes, deferred),
      received: () => {
        this.#isAfterStall = host.stallWatch.isRecent
      },
      decoded: () => this.#activity === 'parsing' && this.#guarded(() => this.#start()),
      failed: (thrown) => this.#onMalformed(thrown),
      disconnected: () => {
        this.#stop.abort()
        this.#stopWriting.abort()
        this.subscriptions.clear()
        this.login.throttle?.disconnected(() => this.#close())
        this.#socket.readOn()
      },
      closed: () => closed(),
    })
    this.#executor = new Executor(this, {
      signal: this.#stop.signal,
      send: (reply) => {
        if (this.isBlocked) this.#blockedMs = systemClock.now() - this.#blockedSinceMs
        this.#socket.setStall(undefined)
        this.send(reply)
      },
      onBlocked: () => {
        this.#blockedSinceMs = systemClock.now()
        this.#stall('blocked')
      },
      beginArray: (length) => {
        this.#writeOwed()
        this.#socket.replies.array(length)
      },
      sendInSlices: (reply) => this.#withoutPushes(() => this.#sendInSlices(reply)),
      isGone: (isBlocking) => !this.#socket.isConnected || this.#hasGivenUp || (isBlocking && this.#hasInputEnded),
      popped: (args, reply) => this.#writer.popped(args, reply),
      untilWritable: (waitingBytes) => this.#untilWritable(waitingBytes),
    })
  }

  get isBlocked(): boolean {
    return this.#socket.stall === 'blocked'
  }

  get budget(): BudgetShare {
    return this.#requests.share
  }

  get version(): 2 | 3 {
    return this.#writer.version
  }

  set version(version: 2 | 3) {
    this.#writer.version = version
  }

  client(): Promise<RawClient> {
    return this.login.anonymously(this.name?.toString() ?? '')
  }

  quit(): void {
    this.#isClosing = true
  }

  hangUp(reason: string): void {
    if (!this.#socket.isConnected) return
    this.#drop(reason)
    this.#socket.end()
  }

  releaseBudgets(): void {
    this.load.end()
    this.budget.set(0)
    if (this.#large === 'waiting') this.#releaseBudget()
  }

  /** Answers the requests that have begun, and closes the connection. */
  async shutDown(graceMs: number): Promise<void> {
    const cancel = systemClock.setTimer(graceMs, () => this.#socket.terminate())
    this.#close()
    await this.ended
    cancel()
  }

  #close(): void {
    this.#isClosing = true
    this.#stop.abort()
    this.#stopWriting.abort()
    if (this.#activity === 'idle') this.#socket.end()
  }

  /**
   * Called when a command blocks or the client stops reading its replies. The client can make that last indefinitely.
   * So the connection's shares of the node's memory budgets are released.
   */
  #stall(stall: Stall): void {
    this.releaseBudgets()
    if (!this.login.isNeeded) this.#socket.setStall(stall)
  }

  #admits(bytes: number): boolean {
    const { largeBodies } = this.services.host
    if (bytes <= LARGE_BYTES || this.#large === 'arriving') return true
    // Do not read a large request while earlier requests are running. They may block for a long time, and the large
    // request would hold a part of the node's memory budget meanwhile.
    if (this.#activity !== 'idle') return false
    if (!largeBodies.fits(REQUEST_BYTES_MAX) && this.#socket.isConnected) {
      largeBodies.onFreed(() => this.#readOn())
      return false
    }
    largeBodies.add(REQUEST_BYTES_MAX)
    this.#large = 'arriving'
    this.#cancelTimer()
    this.#cancelTimer = systemClock.setTimer(ARRIVAL_MS, () => this.#socket.terminate())
    return true
  }

  #releaseBudget(): void {
    if (this.#large !== undefined) this.services.host.largeBodies.add(-REQUEST_BYTES_MAX)
    this.#large = undefined
  }

  #onRequest(args: Buffer[], bytes: number, deferred: DeferredArguments | undefined): boolean {
    const name = commandNameOf(args[0]).upperCase
    if (HTTP_WORDS.has(name)) throw new ProtocolError('this port speaks the protocol of Redis, not HTTP')
    if (this.#large === 'arriving') {
      this.#large = 'waiting'
      this.#cancelTimer()
    }
    this.login.throttle?.take('messages', 1, bytes)
    const command = this.services.commands.get(name)
    this.details.command = command && name
    if (this.#isAfterStall && command !== undefined && !command.flags?.includes('readonly'))
      this.#hasOldDeletion ||= DELETING.test(name) || COMPOSITE.test(name)
    this.#requests.push({ command, args, bytes }, deferred)
    if (this.#activity === 'idle') this.#activity = 'parsing'
    return true
  }

  #onMalformed(thrown: unknown): void {
    if (!(thrown instanceof ProtocolError)) return this.#fail(thrown)
    this.services.logClosing(this.#address, thrown.message)
    this.#problem = (thrown instanceof RequestTooLarge ? refusal : error)(`Protocol error: ${thrown.message}`)
    if (this.#activity === 'idle') this.#activity = 'parsing'
  }

  /** Fast path: most writes join a shared pipeline at once. A callback gets their replies, so no promise is created. */
  #start(): void {
    this.#activity = 'running'
    this.details.activeMs = systemClock.now()
    if (this.#isClosing || !this.#share()) void this.#run(false)
  }

  #afterShared(replies: readonly Reply[] | undefined): void {
    if (replies === undefined) return void this.#run(false)
    for (const reply of replies) this.#writer.write(reply)
    this.#socket.flush()
    this.#executor.afterShared(replies)
    this.#complete(replies.length)
    if (this.#requests.isEmpty && !this.#socket.isCongested) this.#finish()
    else void this.#run(true)
  }

  /**
   * Runs the queued requests in order, until none is left or the next ones have joined a shared pipeline. Requests that
   * arrived before the client closed its socket still take effect, up to the first one that may block.
   */
  async #run(mayShareFirst: boolean): Promise<void> {
    await (mayShareFirst ? this.#untilWritable() : undefined)
    this.#slice.begin()
    try {
      for (let mayShare = mayShareFirst; !this.#requests.isEmpty && !this.#isClosing; mayShare = true) {
        this.details.activeMs = systemClock.now()
        if (mayShare && this.#share()) return
        this.#complete(this.#requests.first === undefined ? 0 : await this.#runNext())
        this.#socket.setStall(undefined)
        if (this.#large === 'waiting') this.#releaseBudget()
        if (this.#slice.isOver && (!this.#requests.isEmpty || this.#socket.hasBacklog))
          await this.#slice.next(systemClock)
        if (!this.#requests.isFull) this.#socket.readOn()
      }
    } catch (thrown) {
      this.#fail(thrown)
    }
    this.#finish()
  }

  /** Counts the first requests, which have their replies, and removes them from the queue. */
  #complete(count: number): void {
    const nowMs = systemClock.now()
    const ms = (nowMs - this.details.activeMs - this.#blockedMs) / count
    this.#blockedMs = 0
    this.#requests.remove(count, (request) => this.services.statistics.countRequest(request, ms, nowMs))
    this.#hold(heldBytesOf(this))
  }

  #hold(bytes: number): void {
    this.services.heldBudget.add(bytes - this.#heldBytes)
    this.#heldBytes = bytes
  }

  #guarded(step: () => void): void {
    try {
      step()
    } catch (thrown) {
      this.#abandon(thrown)
    }
  }

  #abandon(thrown: unknown): void {
    this.#fail(thrown)
    this.#finish()
  }

  /** Called when no request is left to run. */
  #finish(): void {
    this.load.end()
    this.budget.set(0)
    // Sentinel clients look for another master only when their connection closes.
    const { hasSentinel, host } = this.services
    if (this.#writer.takeLoading() && hasSentinel && !host.cluster.isReady) this.#isClosing = true
    if (this.#isClosing || this.#hasInputEnded || !this.#socket.hasMoreInput) this.#writeOwed()
    if (this.#problem !== undefined && !this.#isClosing) this.send(this.#problem)
    this.#socket.flush()
    this.#activity = 'idle'
    this.#stallsWhenIdle = this.services.host.cluster.stalls
    this.#onIdle?.()
    if (this.#isClosing || this.#problem !== undefined) this.#socket.end()
    else this.#readOn()
  }

  #readOn(): void {
    this.#socket.readOn()
    if (this.#hasInputEnded && this.#activity === 'idle' && !this.#socket.hasBacklog) this.#socket.end()
  }

  /** Passes the requests at the front of the queue to a shared pipeline, if they may join one. */
  #share(): boolean {
    if (!this.#requests.isSmall || this.#hasOldDeletion) return false
    const [{ raw }, { first }] = [this.login, this.#requests]
    if (raw === undefined || this.queued !== undefined || first === undefined || !this.#isPlanned(first)) return false
    return this.#executor.share(raw, this.#nextPlanned(), this.#sharedListener)
  }

  #isPlanned(request: Request): boolean {
    return this.#rejectionOf(request) === undefined && 'plan' in request.command!
  }

  /** Runs one or more requests from the front of the queue, and returns their number. */
  async #runNext(): Promise<number> {
    const admitting = this.#requests.admit(this.queued)
    if (admitting !== undefined) await admitting
    while (this.#hasOldDeletion) {
      this.#hasOldDeletion = false
      await this.services.host.stallWatch.check(this.#input)
    }
    if (this.#isClosing) return 0
    const request = this.#requests.first!
    const { command, args } = request
    const batched = command === this.services.commands.get('MULTI') ? await this.#runBatch() : 0
    if (batched > 0) return batched
    let count = 1
    try {
      if (this.login.mayUseCertificate && !command?.flags?.includes('no_auth')) await this.login.withCertificate('')
      const rejection = this.#rejectionOf(request)
      if (
        this.queued !== undefined &&
        (rejection !== undefined || !('isImmediate' in command! || this.#isRenewal(args)))
      ) {
        const isDenied = rejection === undefined && this.#denialOf(request) !== undefined
        const problem = isDenied ? await this.#confirmDenial(request) : rejection
        const reply = enqueue(this, this.queued, request, problem)
        this.#writeOwed()
        this.#owesQueued = !this.queued.isAborted
        if (!this.#owesQueued) this.send(reply)
      } else if (rejection !== undefined) this.send(rejection)
      else if ('plan' in command!) count = await this.#executor.pipeline(await this.client(), this.#nextPlanned())
      else if ('run' in command!) this.send(await command.run(this, args))
      else {
        const { requests, watched } = command!.endTransaction(this)
        await this.#withoutPushes(async () => this.#executor.transaction(await this.client(), requests, watched))
      }
    } catch (thrown) {
      const isRejected =
        thrown instanceof MeshError && thrown.outcome === 'not-applied' && thrown.code !== 'SessionLost'
      if (!isRejected && !(thrown instanceof ErrorReply)) throw thrown
      this.send(isRejected ? errorOf(thrown) : (thrown as ErrorReply))
    }
    await this.#untilWritable()
    return count
  }

  /** Runs the transactions at the front of the queue in one frame, if it can. Returns the number of requests that ran. */
  async #runBatch(): Promise<number> {
    const { raw } = this.login
    if (raw === undefined || this.queued !== undefined || this.watched.byName.size > 0) return 0
    if (this.services.host.memoryLevel() !== 'none') return 0
    const batch = new TransactionBatch(this, raw.session)
    this.#requests.leading(this.#executor.window, (request) => {
      return (this.#rejectionOf(request) ?? this.#denialOf(request)) === undefined && batch.add(request)
    })
    if (batch.requests.length < 2) return 0
    const count = await this.#withoutPushes(() => this.#executor.batch(raw, batch.requests))
    await this.#untilWritable()
    return count
  }

  /** Returns the permission that the user lacks for a command queued after MULTI. EXEC reports invalid keys later. */
  #denialOf(request: Request): Denial | undefined {
    try {
      return denialOf(this, request)
    } catch (thrown) {
      if (thrown instanceof ErrorReply) return undefined
      throw thrown
    }
  }

  /** Checks a denied command again after catching up, since the replica may not know a new permission yet. */
  async #confirmDenial(request: Request): Promise<ErrorReply | undefined> {
    const { host } = this.services
    await host.cluster.catchUp().catch(() => {})
    const denial = this.#denialOf(request)
    if (denial === undefined) return undefined
    const line = { action: word(request.args[0]).toLowerCase(), subject: denial.subject, isRoutine: true }
    host.auditOf(this.login.raw!.session)?.rejected(line, 'Forbidden')
    return errorOf({ code: 'Forbidden', message: denial.message })
  }

  /** A token must be renewed in time, so its AUTH runs at once, even in a subscriber or after MULTI. */
  #isRenewal(args: Request['args']): boolean {
    return this.login.isRenewable && word(args[0]) === 'AUTH'
  }

  #rejectionOf({ command, args }: Request): ErrorReply | undefined {
    if (command === undefined) return unknownCommand(args)
    const { arity, flags } = command
    if (!hasArity(args, arity)) return wrongArity(word(args[0]))
    if (
      this.version === 2 &&
      this.subscriptions.size > 0 &&
      !SUBSCRIBER_COMMANDS.test(word(args[0])) &&
      !this.#isRenewal(args)
    ) {
      const allowed = 'only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context'
      return error(`Can't execute '${word(args[0]).toLowerCase()}': ${allowed}`)
    }
    return this.login.isNeeded && !flags?.includes('no_auth') ? noLogin : undefined
  }

  /**
   * Returns the requests at the front of the queue that can share a pipeline. Throws if the first one is a blocking
   * command of a client that has disconnected, since a popped element would be lost.
   */
  #nextPlanned(): Request[] {
    const isGone = this.#stop.signal.aborted
    const requests = this.#requests.leading(this.#executor.window, (request) => {
      return this.#isPlanned(request) && !(isGone && request.command!.flags?.includes('blocking'))
    })
    if (requests.length === 0) this.#stop.signal.throwIfAborted()
    return requests
  }

  #writeOwed(reply: Reply = QUEUED): void {
    if (this.#owesQueued) this.#writer.write(reply)
    this.#owesQueued = false
  }

  send(reply: Reply): void {
    if (this.#owesQueued && this.queued === undefined && reply instanceof ErrorReply) {
      const abort = execAbort(reply)
      this.#writeOwed(abort.cause)
      return this.send(abort)
    }
    this.#writeOwed()
    // Between MULTI and EXEC, buffer the replies without flushing, since clients usually send the whole transaction at
    // once. The reply to EXEC, or `#finish`, flushes them.
    const mayWait = this.queued !== undefined && this.#activity === 'running'
    if (mayWait) this.#writer.write(reply)
    else this.#socket.replies.write(reply)
  }

  #push(reply: Reply, payload: Uint8Array, socketBytes: number): void {
    const held = this.#pushes
    if (socketBytes + this.#writer.size + (held?.bytes ?? 0) > SUBSCRIBER_BYTES_MAX) {
      this.#drop(`a subscriber has left more than ${SUBSCRIBER_BYTES_MAX} bytes unread`)
    } else if (held === undefined) {
      const before = this.#writer.size
      this.send(reply)
      this.#socket.pushed(this.#writer.size - before, this.#dropAtOnce, payload)
    } else {
      held.replies.push(reply)
      held.bytes += payload.length
    }
  }

  async #sendInSlices(reply: Reply): Promise<void> {
    this.#socket.setStall(undefined)
    this.#writeOwed()
    for (const slice of slicesOf(reply)) {
      if ('length' in slice) this.#socket.replies.array(slice.length)
      else this.#socket.replies.write(slice.items)
      // Do not wait for a slow client: the reply would stay on the heap, whereas its encoded parts are outside.
      if (this.#slice.isOver) await this.#slice.next(systemClock)
    }
  }

  async #withoutPushes<Result>(write: () => Promise<Result>): Promise<Result> {
    if (this.#pushes !== undefined) return write()
    const replies: Reply[] = []
    this.#pushes = { replies, bytes: 0 }
    const result = await write().finally(() => {
      this.#pushes = undefined
    })
    for (const reply of replies) this.send(reply)
    return result
  }

  #drop(reason: string): void {
    this.services.logClosing(this.#address, reason)
    this.subscriptions.clear()
    this.#close()
  }

  readonly #dropAtOnce = (reason: string): void => {
    this.#socket.cutOff()
    this.#drop(reason)
  }

  #untilWritable(waitingBytes?: () => number): Promise<void> | undefined {
    const { signal } = this.#stopWriting
    this.load.end()
    if (this.#socket.isCongested) this.#socket.flush()
    if (!this.#socket.isCongested || signal.aborted) return undefined
    this.#socket.replied(this.#dropAtOnce, waitingBytes?.() ?? 0)
    return new Promise((resolve) => {
      const done = () => {
        signal.removeEventListener('abort', done)
        this.#socket.setStall(undefined)
        resolve()
      }
      signal.addEventListener('abort', done)
      this.#socket.onDrain(done)
      this.#stall('congested')
    })
  }

  #fail(thrown: unknown): void {
    const isExpected = thrown instanceof UnknownOutcome || thrown instanceof MeshError
    if (isExpected) this.services.logClosing(this.#address, thrown.message)
    else if (thrown !== this.#stop.signal.reason) {
      this.services.host.config.logger.error('a Redis command has failed', { error: thrown })
    }
    this.#close()
  }

  async #release(): Promise<void> {
    while (this.#activity !== 'idle')
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve
      })
    this.#cancelTimer()
    this.#releaseBudget()
    this.#requests.clear()
    this.#socket.release()
    this.subscriptions.clear()
    this.#hold(0)
    this.#writer.discard()
    await this.#executor.restore(this.#writer.discardedPops.splice(0))
    this.#executor.close()
    await this.login.dispose()
  }
}
