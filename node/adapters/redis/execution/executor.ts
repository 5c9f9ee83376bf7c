/**
 * Runs a connection's commands on keys. A connection has one pipeline in flight at a time. That pipeline holds as
 * many waiting commands as fit, so they share a log entry. A pipeline that only reads, or whose polls find nothing,
 * needs no log entry. A few small writes go into a pipeline together with those of other connections
 * (shared-pipelines.ts).
 */

import type { RawClient } from '../../../../client/raw/index.ts'
import { TIMER_MS_MAX } from '../../../../wire/limits.ts'
import type { Condition } from '../../../../wire/redis/operations.ts'
import { backgroundClock, systemClock } from '../../../base/clock.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import { ErrorReply, NO_ARRAY, OK, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { isLong } from '../codec/slices.ts'
import type { Pop } from '../codec/writer.ts'
import type { Connection, PlannedCommand, Request } from '../command.ts'
import { QUEUED } from '../commands/transactions.ts'
import { errorIn, execAbort, rejectionOf, replyOf } from './answers.ts'
import type { Outcome } from './attempt.ts'
import { pushBack, pushesOf } from './lost-pops.ts'
import { bytesOf, writtenBytesOf } from './read-budget.ts'
import { Retries } from './retries.ts'
import type { SharedListener } from './shared-pipelines.ts'
import { Sharing } from './sharing.ts'
import { StreamRegistrations } from './stream-registrations.ts'
import { Blocked } from './waiters.ts'

/** The most commands of one pipeline. */
const WINDOW_MAX = 4_096
/** A client's name is cut to this many characters when it registers as a stream reader. Error messages quote it. */
const CLIENT_NAME_MAX = 60

export interface Output {
  /** Is aborted when the client has gone, or the node stops. */
  readonly signal: AbortSignal
  send(reply: Reply): void
  /** Is called when a blocking command has found nothing. The connection is blocked until the next `send`. */
  onBlocked(): void
  /** Begins an array reply, whose items are sent next. */
  beginArray(length: number): void
  /** Sends a long array in parts, and lets the node do other work between them. */
  sendInSlices(reply: Reply): Promise<void>
  /** Whether the client no longer waits for the reply to its current command. */
  isGone(isBlocking: boolean): boolean
  /** Says that the last reply is that of a pop. If it is never sent, the connection calls `restore`. */
  popped(args: Args, reply: Reply): void
  /**
   * Resolves when the client has read enough of its replies. Returns undefined if there is no need to wait.
   * `waitingBytes` returns the memory that the next replies take meanwhile.
   */
  untilWritable(waitingBytes: () => number): Promise<void> | undefined
}

export class Executor {
  readonly #connection: Connection
  readonly #output: Output
  /**
   * The most requests for the next pipeline. The number shrinks when a pipeline stops early, as after a conflict,
   * because its remaining requests were planned and sent in vain. Otherwise it doubles, up to `WINDOW_MAX`.
   */
  #window = WINDOW_MAX
  readonly #sharing: Sharing
  #registrations: StreamRegistrations | undefined

  constructor(connection: Connection, output: Output) {
    this.#connection = connection
    this.#output = output
    this.#sharing = new Sharing(connection, output.signal)
  }

  get window(): number {
    return this.#window
  }

  /** Tries to add the requests to a pipeline with those of other connections. Pass the replies to `afterShared`. */
  share(raw: RawClient, requests: readonly Request[], listener: SharedListener): boolean {
    return this.#sharing.pipeline(raw, requests, listener)
  }

  afterShared(replies: readonly Reply[]): void {
    this.#sharing.hasFailed = replies.at(-1) instanceof ErrorReply
    this.#window = Math.min(WINDOW_MAX, 2 * this.#window)
  }

  /** Runs one or more of the requests, beginning with the first, and replies to them. Returns their number. */
  pipeline(raw: RawClient, requests: readonly Request[]): Promise<number> {
    return this.#pipeline(raw, requests).finally(() => this.#unpin(raw))
  }

  async transaction(raw: RawClient, requests: readonly Request[], watched: readonly Condition[]): Promise<void> {
    const replies = watched.length === 0 ? await this.#sharing.transaction(raw, requests) : undefined
    this.#window = Math.min(WINDOW_MAX, 2 * this.#window)
    if (replies === undefined) return this.#transaction(raw, requests, watched).finally(() => this.#unpin(raw))
    this.#output.send(replies[0]!)
    this.#sharing.hasFailed = replies[0] instanceof ErrorReply
  }

  /**
   * Runs the first requests of a `TransactionBatch`, and replies to their commands. Returns the number of these commands,
   * with each MULTI and EXEC. It is 0 if the first transaction must run alone, for example to move a key into memory.
   */
  async batch(raw: RawClient, batch: readonly Request[]): Promise<number> {
    const replies = await this.#sharing.batch(raw, batch)
    let count = 0
    for (const [i, result] of replies.entries()) {
      const { commands, isExec } = batch[i]!.shared!
      const abort = isExec && result instanceof ErrorReply ? execAbort(result) : undefined
      if (isExec) {
        this.#output.send(OK)
        for (let left = commands.length; left > 1; left--) this.#output.send(QUEUED)
        // As for a single transaction, the last command gets the cause of a refusal.
        this.#output.send(abort?.cause ?? QUEUED)
      }
      if (isLong(result)) await this.#output.sendInSlices(result)
      else this.#output.send(abort ?? result)
      count += commands.length + (isExec ? 2 : 0)
      const waitingBytes = () => bytesOf(replies.filter((_, at) => at > i && batch[at]!.shared!.writes))
      const writable = i === replies.length - 1 ? undefined : this.#output.untilWritable(waitingBytes)
      if (writable !== undefined) await writable
    }
    this.#window = Math.min(WINDOW_MAX, replies.length === batch.length ? 2 * this.#window : Math.max(1, 2 * count))
    return count
  }

  /** Pushes back the elements of pops whose replies were not sent. */
  async restore(pops: readonly Pop[]): Promise<void> {
    await this.#pushBack(pops.flatMap(({ args, reply }) => pushesOf(this.#connection.services, args, reply)))
  }

  #pushBack(pushes: Request[]): Promise<void> | undefined {
    if (pushes.length === 0) return undefined
    const { load, services } = this.#connection
    load.end()
    return services.replyLoads.during(
      pushBack(this.#connection, pushes.reverse(), (raw, next) => this.#apply(raw, next)),
    )
  }

  close(): void {
    this.#registrations?.close()
  }

  #unpin({ session }: RawClient): void {
    this.#connection.services.host.redis.pins.end(session)
  }

  async #pipeline(raw: RawClient, requests: readonly Request[]): Promise<number> {
    const { applied, stopped, stop, loaded, isSplit } = await this.#apply(raw, requests)
    let [count, done] = [0, 0]
    const waitingBytes = () => writtenBytesOf(applied, done, loaded)
    const pushes: Request[] = []
    try {
      for (const step of applied) {
        const request = requests[count]!
        const answer = replyOf(this.#connection, step)
        const first = answer instanceof Promise ? await answer : answer
        if (first instanceof Blocked) loaded?.streams.clear()
        const reply = first instanceof Blocked ? await this.#wait(raw, request, first) : first
        const isPop = (request.command as PlannedCommand).isPop && !this.#withholdIfGone(request, reply, pushes)
        if (isLong(reply)) await this.#output.sendInSlices(reply)
        else this.#output.send(reply)
        if (isPop) this.#output.popped(request.args, reply)
        count += step.count
        done++
        // After the last reply the connection waits instead, so that a slow client does not keep the results in memory.
        const writable = step === applied.at(-1) ? undefined : this.#output.untilWritable(waitingBytes)
        if (writable !== undefined) await writable
      }
    } finally {
      if (pushes.length > 0) await this.#pushBack(pushes)
    }
    this.#sharing.hasFailed = stop instanceof ErrorReply
    if (stop instanceof ErrorReply) {
      this.#output.send(stop)
      count++
    }
    this.#window = Math.min(WINDOW_MAX, stopped === undefined && !isSplit ? 2 * this.#window : 2 * count)
    return count
  }

  /**
   * Returns whether the client of a pop has gone. If so, makes sure that the reply is not written, and adds the pushes
   * that undo the pop.
   */
  #withholdIfGone({ command, args }: Request, reply: Reply, pushes: Request[]): boolean {
    if (!this.#output.isGone(command!.flags!.includes('blocking'))) return false
    const before = pushes.length
    for (const push of pushesOf(this.#connection.services, args, reply)) pushes.push(push)
    if (before === 0 && pushes.length > 0) this.#connection.hangUp('the client has gone before the reply to its pop')
    return true
  }

  async #transaction(raw: RawClient, requests: readonly Request[], watched: readonly Condition[]): Promise<void> {
    const { applied, stop, loaded } = await this.#apply(raw, requests, watched)
    const rejection = stop ?? rejectionOf(applied[0]!)
    if (rejection instanceof ErrorReply) return this.#output.send(execAbort(rejection))
    if (stop !== undefined) return this.#output.send(NO_ARRAY)
    this.#output.beginArray(requests.length)
    const slice = new TimeSlice(systemClock)
    let bytes: number | undefined
    const waitingBytes = () => (bytes ??= writtenBytesOf(applied, 0, loaded))
    for (const answer of applied[0]!.answers) {
      if (slice.isOver) await slice.next(systemClock)
      const reply = (await replyOf(this.#connection, applied[0]!, answer)) as Reply
      if (isLong(reply)) await this.#output.sendInSlices(reply)
      else this.#output.send(reply)
      if (answer !== applied[0]!.answers.at(-1)) await this.#output.untilWritable(waitingBytes)
    }
  }

  /** Plans and sends requests until one has been applied or rejected, or a watched key has changed. */
  async #apply(raw: RawClient, requests: readonly Request[], watched?: readonly Condition[]): Promise<Outcome> {
    const retries = new Retries(this.#connection, raw, this.#output.signal, requests, watched)
    const outcome = await retries.run(this.#sharing.writtenKeys(requests))
    const streams = outcome.applied.filter((step) => step.streams.length > 0).flatMap((step) => step.streams)
    // Register as a reader of the streams before replying. So once the client has its reply, the cluster refuses
    // changes that would make these streams unreadable for Redis.
    if (streams.length > 0) await this.#registrationsOf(raw).use(streams)
    return outcome
  }

  /** Undefined if Redis cannot use the stream. */
  #streamId(raw: RawClient, name: string): number | undefined {
    const stream = this.#connection.services.host.viewOf(raw.session).streamMetadata(name)
    return stream?.partitions === 1 && !stream.isCompacted && !stream.isStore ? stream.id : undefined
  }

  /** Registrations belong to a session, so each login gets a new object. */
  #registrationsOf(raw: RawClient): StreamRegistrations {
    if (this.#registrations?.raw === raw) return this.#registrations
    this.#registrations?.close()
    const { name, peer } = this.#connection
    const client = name?.length ? `${name.toString().slice(0, CLIENT_NAME_MAX)} at ${peer}` : peer
    this.#registrations = new StreamRegistrations(raw, backgroundClock, client, (stream) => this.#streamId(raw, stream))
    return this.#registrations
  }

  /** Runs a blocked command again whenever it may succeed, until it does or its timeout ends. */
  async #wait(raw: RawClient, request: Request, first: Blocked): Promise<Reply> {
    const { signal } = this.#output
    const { host, waiters } = this.#connection.services
    const waiter = waiters.add(first, host.viewOf(raw.session))
    const startMs = systemClock.now()
    let isOver = false
    const timeOut = () => {
      isOver = true
      waiter.wake()
    }
    const hasTimeout = first.timeoutMs > 0 && first.timeoutMs <= TIMER_MS_MAX
    const cancel = hasTimeout ? systemClock.setTimer(first.timeoutMs, timeOut) : undefined
    signal.addEventListener('abort', timeOut)
    try {
      this.#output.onBlocked()
      for (let blocked = first; ;) {
        this.#unpin(raw)
        this.#connection.load.end()
        if (!isOver && !signal.aborted) {
          const woken = waiter.next(blocked)
          await (this.#registrations?.whileBlocked(blocked.names, woken) ?? woken)
        }
        signal.throwIfAborted()
        if (isOver) return NO_ARRAY
        const again = { ...request, args: blocked.args, waitedMs: systemClock.now() - startMs }
        const { applied, stop } = await this.#apply(raw, [again])
        const reply = applied.length === 0 ? (stop as ErrorReply) : await replyOf(this.#connection, applied[0]!)
        if (reply instanceof Blocked) blocked = reply
        // Whatever has refused the push may have refused an early pop too. A lasting error recurs once there is an element.
        else if (!waiter.isEarly || errorIn(reply) === undefined) return reply
      }
    } finally {
      signal.removeEventListener('abort', timeOut)
      cancel?.()
      waiter.end()
    }
  }
}
