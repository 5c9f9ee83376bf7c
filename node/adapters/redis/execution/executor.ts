/**
 * Runs a connection's commands on keys. A connection has one pipeline in flight at a time. That pipeline holds as
 * many waiting commands as fit, so they share a log entry. A pipeline that only reads, or whose polls find nothing,
 * needs no log entry. A few small writes go into a pipeline together with those of other connections
 * (shared-pipelines.ts).
 */

import type { RawClient } from '../../../../client/raw/index.ts'
import { type ErrorCode, MeshError } from '../../../../wire/errors.ts'
import { TIMER_MS_MAX } from '../../../../wire/limits.ts'
import { SHARING_VERSION } from '../../../../wire/model/protocol-defaults.ts'
import {
  type Condition,
  isRead,
  namesOf,
  type Operation,
  type RedisTransaction,
} from '../../../../wire/redis/operations.ts'
import type { PipelineResult, Stop } from '../../../../wire/redis/results.ts'
import { backgroundClock, systemClock } from '../../../base/clock.ts'
import { errorOf, wrongType } from '../../../keyspace/base/errors.ts'
import { nameOf } from '../../../keyspace/base/names.ts'
import { Aggregate, ErrorReply, NO_ARRAY, type Reply } from '../../../keyspace/base/replies.ts'
import type { Connection, PlannedCommand, Request } from '../command.ts'
import { denialOf } from '../permissions.ts'
import { type PlannedAnswer, Planner, type Step } from './planner.ts'
import { noEntries, Reads, ReplyTooLarge } from './reads.ts'
import { withoutIdRanges, withSealedIds } from './sealed-ids.ts'
import type { SharedOutcome } from './shared-pipelines.ts'
import { StreamRegistrations } from './stream-registrations.ts'
import { Blocked } from './waiters.ts'

/** The most commands of one pipeline. */
const WINDOW_MAX = 4_096
/**
 * The most attempts to send a transaction that carries the ids of sealed stream entries. An attempt fails if other
 * consumers have meanwhile moved the Redis group past those entries, so that other ids are needed. The limit also
 * applies to a transaction that depends on the next element of a list.
 */
const ATTEMPTS_MAX = 100
/** A connection with more waiting requests, or with larger ones, sends a pipeline of its own. */
const SHARED_REQUESTS_MAX = 16
const SHARED_BYTES_MAX = 16 * 1024
/** The error codes that mean that the cluster is unavailable, and not that one of the commands is at fault. */
const UNAVAILABLE: readonly ErrorCode[] = ['NoQuorum', 'Timeout']
/** The operations that deliver pending entries again: those of XCLAIM, XAUTOCLAIM, and XREADGROUP with an id. */
const REDELIVERIES: readonly Operation['type'][] = ['claim', 'claimIdle', 'retake']
/** The most characters of a client's name in its registration as a stream reader, which error messages quote. */
const CLIENT_NAME_MAX = 60

const contended = errorOf({ code: 'Overloaded', message: 'other clients keep changing what the command reads' })

export interface Output {
  /** Is aborted when the client has gone, or the node stops. */
  readonly signal: AbortSignal
  send(reply: Reply): void
  /** Is called when a blocking command has found nothing. The connection is blocked until the next `send`. */
  onBlocked(): void
  /** Begins an array reply, whose items are sent next. */
  beginArray(length: number): void
  /** Resolves when the client has read enough of its replies. Returns undefined if there is no need to wait. */
  untilWritable(): Promise<void> | undefined
}

/**
 * The cluster may have applied commands whose results are not known. An error reply would mean that they were not
 * applied, so the connection is closed instead.
 */
export class UnknownOutcome extends Error {
  override readonly name = 'UnknownOutcome'
}

/** The result of sending a pipeline: the transactions that were applied, and why the next one was not. */
interface Outcome {
  readonly applied: readonly Step[]
  readonly stopped?: Step | undefined
  readonly stop?: ErrorReply | Extract<Stop, { unmet: number }> | undefined
}

export class Executor {
  readonly #connection: Connection
  readonly #output: Output
  /**
   * The most requests for the next pipeline. The number shrinks when a pipeline stops early, as after a conflict,
   * because its remaining requests were planned and sent in vain. Otherwise it doubles, up to `WINDOW_MAX`.
   */
  #window = WINDOW_MAX
  /**
   * Whether the connection's last command has failed. A rejection ends its pipeline, so such a connection sends its
   * commands by itself until one succeeds.
   */
  #hasFailed = false
  #registrations: StreamRegistrations | undefined

  constructor(connection: Connection, output: Output) {
    this.#connection = connection
    this.#output = output
  }

  get window(): number {
    return this.#window
  }

  /** Runs one or more of the requests, beginning with the first, and replies to them. Returns their number. */
  async pipeline(raw: RawClient, requests: readonly Request[]): Promise<number> {
    const written = this.#writtenKeys(requests)
    const replies = await this.#share(raw, requests, written)
    if (replies === undefined) return await this.#pipeline(raw, requests, written).finally(() => this.#unpin(raw))
    for (const reply of replies) this.#output.send(reply)
    this.#hasFailed = replies.at(-1) instanceof ErrorReply
    const writable = this.#output.untilWritable()
    if (writable !== undefined) await writable
    this.#window = Math.min(WINDOW_MAX, 2 * this.#window)
    return replies.length
  }

  /** Runs the requests as one transaction, and replies to its EXEC. */
  transaction(raw: RawClient, requests: readonly Request[], watched: readonly Condition[]): Promise<void> {
    return this.#transaction(raw, requests, watched).finally(() => this.#unpin(raw))
  }

  /** Ends the connection's registrations as a reader of streams. Call it when the connection has ended. */
  close(): void {
    this.#registrations?.close()
  }

  #unpin({ session }: RawClient): void {
    this.#connection.services.host.redis.pins.end(session)
  }

  /**
   * Runs the requests in a shared pipeline, if they may share one. Otherwise the result is undefined. Each of them must
   * have its key in `names`, the result of `#writtenKeys`.
   */
  #share(
    raw: RawClient,
    requests: readonly Request[],
    names: readonly string[],
  ): Promise<readonly Reply[] | undefined> | undefined {
    const { services, login, database } = this.#connection
    const { session } = raw
    if (services.connections.size === 1 || this.#hasFailed || names.length < requests.length) return undefined
    // Before machine version 6, keys have no wait queues, so the loser of a conflict would block the others for ever.
    if (services.host.publicFacts.version < SHARING_VERSION) return undefined
    let bytes = 0
    for (const request of requests) bytes += request.bytes
    if (bytes > SHARED_BYTES_MAX) return undefined
    // A forbidden command goes through its own session, so that the audit log names its client.
    for (const [i, name] of names.entries()) {
      if (!services.host.may(session, 'queues', name) && denialOf(this.#connection, requests[i]!)) return undefined
    }
    const send = (all: readonly Request[]) => this.#sendShared(raw, all)
    return services.sharedPipelines.run(`${database} ${login.credentialsId}`, { session, requests, names, send })
  }

  /** Makes one attempt to apply the requests of several connections, through the session of this one. */
  async #sendShared(raw: RawClient, requests: readonly Request[]): Promise<SharedOutcome> {
    const reads = new Reads(this.#connection.services.host, raw.session)
    const plan = new Planner(this.#connection, reads, requests, 'shared')
    try {
      const { applied, stopped, stop } = await this.#attempt(raw, plan, undefined)
      const replies: Reply[] = []
      for (const { answers, count } of applied) {
        const reply = (await this.#replyOf(answers[0]!)) as Reply
        // Merged commands have a sequence of replies, one for each.
        if (reply instanceof Aggregate && reply.kind === 'sequence') replies.push(...reply.items)
        else for (let i = 0; i < count; i++) replies.push(reply)
      }
      if (!(stop instanceof ErrorReply)) return { replies }
      // A rejection ends its pipeline. The later commands may be rejected too, as pushes to a full list are, so each
      // connection sends them by itself. Rejected commands that were merged into one operation are sent again too,
      // since there may be room for some of them.
      return { replies: stopped!.count > 1 ? replies : [...replies, stop], failure: { count: requests.length } }
    } catch (thrown) {
      const count = plan.requestCount
      const isUnavailable = thrown instanceof MeshError && UNAVAILABLE.includes(thrown.code)
      if (isUnavailable) return { replies: new Array<Reply>(count).fill(errorOf(thrown)) }
      const isRejected = thrown instanceof MeshError || thrown instanceof ErrorReply
      return { replies: [], failure: { count, error: isRejected ? undefined : thrown } }
    }
  }

  async #pipeline(raw: RawClient, requests: readonly Request[], written: readonly string[]): Promise<number> {
    const { applied, stopped, stop } = await this.#apply(raw, requests, written)
    let count = 0
    for (const step of applied) {
      const reply = await this.#replyOf(step.answers[0]!)
      this.#output.send(reply instanceof Blocked ? await this.#wait(raw, requests[count]!, reply) : reply)
      count += step.count
      const writable = this.#output.untilWritable()
      if (writable !== undefined) await writable
    }
    this.#hasFailed = stop instanceof ErrorReply
    if (stop instanceof ErrorReply) {
      for (let i = 0; i < stopped!.count; i++) this.#output.send(stop)
      count += stopped!.count
    }
    this.#window = Math.min(WINDOW_MAX, stopped === undefined ? 2 * this.#window : 2 * count)
    return count
  }

  async #transaction(raw: RawClient, requests: readonly Request[], watched: readonly Condition[]): Promise<void> {
    const { applied, stop } = await this.#apply(raw, requests, this.#writtenKeys(requests), watched)
    if (stop instanceof ErrorReply) {
      return this.#output.send(new ErrorReply(`EXECABORT Transaction discarded because of: ${stop.text}`))
    }
    if (stop !== undefined) return this.#output.send(NO_ARRAY)
    this.#output.beginArray(requests.length)
    for (const answer of applied[0]!.answers) {
      this.#output.send((await this.#replyOf(answer)) as Reply)
      await this.#output.untilWritable()
    }
  }

  /** Plans and sends requests until one has been applied or rejected, or a watched key has changed. */
  async #apply(
    raw: RawClient,
    all: readonly Request[],
    written: readonly string[],
    watched?: readonly Condition[],
  ): Promise<Outcome> {
    const { host, locks, sharedPipelines } = this.#connection.services
    const reads = new Reads(host, raw.session)
    let [requests, release] = [all, () => {}]
    try {
      for (let isLocked = false, overtaken = 0; ; ) {
        const waiting = sharedPipelines.untilHeadLeaves(written, host.config.id)
        if (waiting !== undefined) await waiting
        host.redis.pins.begin(raw.session)
        const plan = new Planner(this.#connection, reads, requests, watched === undefined ? 'pipeline' : 'transaction')
        const outcome = await this.#attempt(raw, plan, watched).catch((thrown: unknown): Outcome => {
          const isRejected = thrown instanceof MeshError && thrown.code !== 'SessionLost'
          if (!isRejected && !(thrown instanceof ErrorReply)) throw thrown
          // Any command of the pipeline may have caused the rejection, so the first command is retried alone.
          if (watched === undefined && requests.length > 1) return { applied: [] }
          return {
            applied: [],
            stopped: plan.steps[0] ?? ALONE,
            stop: isRejected ? errorOf(thrown) : (thrown as ErrorReply),
          }
        })
        const { applied, stopped, stop } = outcome
        const streams = applied.flatMap((step) => step.streams)
        // Register as a reader of the streams before replying. So once the client has its reply, the cluster refuses
        // changes that would make these streams unreadable for Redis.
        if (streams.length > 0) await this.#registrationsOf(raw).use(streams)
        if (applied.length > 0 || stop instanceof ErrorReply) return outcome
        if (stop !== undefined && stop.unmet < (watched?.length ?? 0)) return outcome
        // Limit retries: pops join no wait queue, so faster consumers can take the expected element again and again.
        const isOvertaken = stop !== undefined && stopped!.conditions[stop.unmet]!.nextAt !== undefined
        if (isOvertaken && ++overtaken === ATTEMPTS_MAX) return { applied, stopped, stop: contended }
        if (stopped === undefined && watched === undefined) requests = requests.slice(0, 1)
        if (stop === undefined || isLocked || !plan.writes) continue
        release = await locks.acquire(stopped!.conditions[stop.unmet]!.name)
        isLocked = true
      }
    } finally {
      release()
    }
  }

  /** Returns the keys of the simple writes among the first requests, such as INCR, which may have wait queues. */
  #writtenKeys(requests: readonly Request[]): string[] {
    const names: string[] = []
    for (let i = 0; i < Math.min(requests.length, SHARED_REQUESTS_MAX); i++) {
      const { command, args } = requests[i]!
      const name = (command as PlannedCommand).mayShare?.(args) && validNameOf(args[1]!, this.#connection.database)
      if (name) names.push(name)
    }
    return names
  }

  /**
   * Returns the id under which the connection registers as a reader of the stream. Undefined if Redis cannot use the
   * stream, or if the cluster's machine version is too old for such registrations.
   */
  #streamId(raw: RawClient, name: string): number | undefined {
    const { publicFacts, viewOf } = this.#connection.services.host
    const stream = publicFacts.version < SHARING_VERSION ? undefined : viewOf(raw.session).streamMetadata(name)
    return stream?.partitions === 1 && !stream.isCompacted && !stream.isStore ? stream.id : undefined
  }

  /**
   * Returns the connection's registrations as a reader of streams. They belong to a session, so they start anew after
   * each login.
   */
  #registrationsOf(raw: RawClient): StreamRegistrations {
    if (this.#registrations?.raw === raw) return this.#registrations
    this.#registrations?.close()
    const { name, peer } = this.#connection
    const client = name?.length ? `${name.toString().slice(0, CLIENT_NAME_MAX)} at ${peer}` : peer
    this.#registrations = new StreamRegistrations(raw, backgroundClock, client, (stream) => this.#streamId(raw, stream))
    return this.#registrations
  }

  async #attempt(raw: RawClient, plan: Planner, watched: readonly Condition[] | undefined): Promise<Outcome> {
    await (watched === undefined ? plan.pipeline() : plan.transaction(watched))
    const { steps, reads } = plan
    const { redis } = this.#connection.services.host
    const writes = plan.writes && !redis.changeNothing(steps)
    const isEmpty = steps.every(({ operations, conditions }) => operations.length + conditions.length === 0)
    if (!writes && !isEmpty) await reads.catchUp()
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (attempt > 0 || reads.loaded.streams.size > 0) reads.loaded = noEntries()
      for (const step of steps) {
        if (attempt > 0) step.transaction = withoutIdRanges(step.transaction)
        const needs = reads.view.needsOf(step.transaction)
        if (needs.length > 0)
          step.transaction = await withSealedIds(redis, reads, step.transaction, needs, attempt, this.#output.signal)
        const loading = redis.withPending(step.transaction, attempt, reads.loaded, step === steps[0])
        if (loading !== undefined) step.transaction = await loading
      }
      const transactions: RedisTransaction[] = steps.map(({ transaction }) => transaction)
      const { results, stop } = writes ? await this.#send(raw, plan) : await this.#read(raw, plan, transactions)
      const needsIds = stop !== undefined && ('needs' in stop || 'unloaded' in stop)
      if (needsIds && results.length === 0) {
        this.#output.signal.throwIfAborted()
        continue
      }
      const applied = steps.slice(0, results.length)
      for (const [i, step] of applied.entries()) step.results = results[i]!
      const stopped = steps[results.length]
      return {
        applied,
        stopped,
        stop: stop === undefined || needsIds ? undefined : 'code' in stop ? errorOf(stop) : stop,
      }
    }
    throw contended
  }

  /**
   * Reads from the replica, unless a poll is no longer empty or a key may have expired. Only a log entry can decide
   * that a TTL has ended, since nodes that went by their own clocks could contradict each other.
   */
  async #read(raw: RawClient, plan: Planner, transactions: readonly RedisTransaction[]): Promise<PipelineResult> {
    const result = plan.reads.run(transactions)
    return result.needsLog ? this.#send(raw, plan) : result
  }

  async #send(raw: RawClient, plan: Planner): Promise<PipelineResult> {
    const { redis } = this.#connection.services.host
    const frame = plan.frame()
    const result = await redis
      .resultOf(raw.session, () => raw.sendPipeline(frame))
      .catch((thrown: unknown) => {
        if (thrown instanceof MeshError && thrown.outcome !== 'not-applied') throw new UnknownOutcome(thrown.message)
        throw thrown
      })
    if (result === undefined) throw new UnknownOutcome('this node has installed a checkpoint in place of the entry')
    return result
  }

  async #replyOf({ answer, count, writes, operations }: PlannedAnswer): Promise<Reply | Blocked> {
    try {
      const reply = await answer()
      return reply === wrongType ? this.#wrongTypeOf(operations) : reply
    } catch (thrown) {
      if (thrown instanceof MeshError && writes && this.#redeliversOffloaded(operations))
        return errorOf({
          code: thrown.code,
          message: `the entries are pending for this consumer, but ${thrown.message}`,
        })
      if (thrown instanceof MeshError && (writes || thrown.outcome !== 'not-applied')) {
        throw new UnknownOutcome(thrown.message)
      }
      if (thrown instanceof ReplyTooLarge && writes) throw new UnknownOutcome(thrown.text)
      const known = thrown === wrongType ? this.#wrongTypeOf(operations) : thrown
      const reply = known instanceof MeshError ? errorOf(known) : known
      if (!(reply instanceof ErrorReply)) throw thrown
      return new Aggregate('sequence', new Array<Reply>(count).fill(reply))
    }
  }

  /**
   * Whether the writes among these operations only deliver pending entries of offloaded streams again. Before
   * machine version 7, such a write can deliver entries that the node has not loaded, for example those that became idle
   * meanwhile. An error reply is safe although the write was applied, because the entries stay pending.
   */
  #redeliversOffloaded(operations: readonly Operation[]): boolean {
    const { login, services } = this.#connection
    const view = login.raw && services.host.viewOf(login.raw.session)
    return operations.every(
      (each) => isRead(each) || (REDELIVERIES.includes(each.type) && view?.streamMetadata(each.name)?.offload),
    )
  }

  /**
   * Returns the WRONGTYPE error, with the cause added if one of the keys is a queue or stream that Redis cannot use at
   * all.
   */
  #wrongTypeOf(operations: readonly Operation[]): ErrorReply {
    const { login, services } = this.#connection
    const view = login.raw && services.host.viewOf(login.raw.session)
    for (const name of operations.flatMap(namesOf)) {
      const cause = view?.whyUnusable(name)
      if (cause !== undefined) return new ErrorReply(`${wrongType.text}: '${name}' is ${cause}, which Redis cannot use`)
    }
    return wrongType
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
      for (let blocked = first; ; ) {
        this.#unpin(raw)
        if (!isOver && !signal.aborted) {
          const woken = waiter.next(blocked)
          await (this.#registrations?.whileBlocked(blocked.names, woken) ?? woken)
        }
        signal.throwIfAborted()
        if (isOver) return NO_ARRAY
        const again = { ...request, args: blocked.args, waitedMs: systemClock.now() - startMs }
        const { applied, stop } = await this.#apply(raw, [again], [])
        const reply = applied.length === 0 ? (stop as ErrorReply) : await this.#replyOf(applied[0]!.answers[0]!)
        if (!(reply instanceof Blocked)) return reply
        blocked = reply
      }
    } finally {
      signal.removeEventListener('abort', timeOut)
      cancel?.()
      waiter.end()
    }
  }
}

/** Returns the cluster's name for a Redis key, or undefined if the key is too long to have one. */
function validNameOf(key: Buffer, database: number): string | undefined {
  try {
    return nameOf(key, database)
  } catch {
    return undefined
  }
}

/** A placeholder step for a single request that could not be planned, so that the request gets one error reply. */
const ALONE = { count: 1 } as Step
