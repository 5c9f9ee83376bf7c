/**
 * Runs the commands of a connection that use the keyspace. One pipeline is under way at a time, and it has all commands
 * that have arrived, so they share a log entry. Commands that only read need none.
 */
import { isDeepStrictEqual } from 'node:util'
import type { RawClient } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { TIMER_MS_MAX } from '../../../../wire/limits.ts'
import { SHARING_VERSION } from '../../../../wire/model/protocol-defaults.ts'
import { type Condition, namesOf, type Operation, type RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Need, PipelineResult, Stop } from '../../../../wire/redis/results.ts'
import { backgroundClock, systemClock } from '../../../base/clock.ts'
import { Aggregate, ErrorReply, NO_ARRAY, type Reply } from '../codec/replies.ts'
import type { Connection, Request } from '../command.ts'
import { errorOf, wrongType } from '../errors.ts'
import { type PlannedAnswer, Planner, type Step } from './planner.ts'
import { Reads, ReplyTooLarge } from './reads.ts'
import { StreamRegistrations } from './stream-registrations.ts'
import { Blocked } from './waiters.ts'

/** The most commands of one pipeline. */
const WINDOW_MAX = 4_096
/** How often a transaction is sent, while other consumers take the sealed entries whose ids it has. */
const ATTEMPTS_MAX = 100
/** How often the ids of sealed entries are added to a transaction before it is sent. */
const ROUNDS_MAX = 32
/** The characters of a client's name that an error shows. */
const CLIENT_NAME_MAX = 60

const contended = errorOf({ code: 'Overloaded', message: 'other clients keep changing what the command reads' })
const tooManyIds = errorOf({ code: 'LimitExceeded', message: 'the transaction would read too many entries from disk' })

export interface Output {
  /** Is aborted when the client has gone, or the node stops. */
  readonly signal: AbortSignal
  send(reply: Reply): void
  /** A command has found nothing, and waits until its reply is sent. */
  onBlocked(): void
  /** Begins an array of so many replies. */
  beginArray(length: number): void
  /** Resolves when the client has read enough of the replies so far. Undefined: it has. */
  untilWritable(): Promise<void> | undefined
}

/** The cluster may have applied commands whose replies are not known. Only closing the connection says that. */
export class UnknownOutcome extends Error {
  override readonly name = 'UnknownOutcome'
}

/** The steps that were applied, and why the next one was not. */
interface Outcome {
  readonly applied: readonly Step[]
  readonly stopped?: Step | undefined
  readonly stop?: ErrorReply | Extract<Stop, { unmet: number }> | undefined
}

export class Executor {
  readonly #connection: Connection
  readonly #output: Output
  /** It shrinks when a pipeline stops early, since the rest is then planned and sent in vain. */
  #window = WINDOW_MAX
  #registrations: StreamRegistrations | undefined

  constructor(connection: Connection, output: Output) {
    this.#connection = connection
    this.#output = output
  }

  get window(): number {
    return this.#window
  }

  /** Runs the leading requests, at least one, and replies to them. Returns their number. */
  pipeline(raw: RawClient, requests: readonly Request[]): Promise<number> {
    return this.#pipeline(raw, requests).finally(() => this.#unpin(raw))
  }

  /** Runs the requests as one transaction, and replies to its EXEC. */
  transaction(raw: RawClient, requests: readonly Request[], watched: readonly Condition[]): Promise<void> {
    return this.#transaction(raw, requests, watched).finally(() => this.#unpin(raw))
  }

  /** Call it when the connection has ended. */
  close(): void {
    this.#registrations?.close()
  }

  #unpin({ session }: RawClient): void {
    this.#connection.services.host.keyspace.pins.end(session)
  }

  async #pipeline(raw: RawClient, requests: readonly Request[]): Promise<number> {
    const { applied, stopped, stop } = await this.#apply(raw, requests)
    let count = 0
    for (const step of applied) {
      const reply = await this.#replyOf(step.answers[0]!)
      this.#output.send(reply instanceof Blocked ? await this.#wait(raw, requests[count]!, reply) : reply)
      count += step.count
      const writable = this.#output.untilWritable()
      if (writable !== undefined) await writable
    }
    if (stop instanceof ErrorReply) {
      for (let i = 0; i < stopped!.count; i++) this.#output.send(stop)
      count += stopped!.count
    }
    this.#window = Math.min(WINDOW_MAX, stopped === undefined ? 2 * this.#window : 2 * count)
    return count
  }

  async #transaction(raw: RawClient, requests: readonly Request[], watched: readonly Condition[]): Promise<void> {
    const { applied, stop } = await this.#apply(raw, requests, watched)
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
  async #apply(raw: RawClient, all: readonly Request[], watched?: readonly Condition[]): Promise<Outcome> {
    const { host, locks } = this.#connection.services
    const reads = new Reads(host, raw.session)
    let [requests, release] = [all, () => {}]
    try {
      for (let isLocked = false; ; ) {
        host.keyspace.pins.begin(raw.session)
        const plan = new Planner(this.#connection, reads, requests, watched !== undefined)
        const outcome = await this.#attempt(raw, plan, watched).catch((thrown: unknown): Outcome => {
          const isRejected = thrown instanceof MeshError && thrown.code !== 'SessionLost'
          if (!isRejected && !(thrown instanceof ErrorReply)) throw thrown
          // Any of the commands may be the cause, so the first one is tried alone.
          if (watched === undefined && requests.length > 1) return { applied: [] }
          return {
            applied: [],
            stopped: plan.steps[0] ?? ALONE,
            stop: isRejected ? errorOf(thrown) : (thrown as ErrorReply),
          }
        })
        const { applied, stopped, stop } = outcome
        const streams = applied.flatMap((step) => step.streams)
        // The replies wait for new registrations, so that a client that has its reply is protected.
        if (streams.length > 0) await this.#registrationsOf(raw).use(streams)
        if (applied.length > 0 || stop instanceof ErrorReply) return outcome
        if (stop !== undefined && stop.unmet < (watched?.length ?? 0)) return outcome
        if (stopped === undefined && watched === undefined) requests = requests.slice(0, 1)
        if (stop === undefined || isLocked || !plan.writes) continue
        release = await locks.acquire(stopped!.conditions[stop.unmet]!.name)
        isLocked = true
      }
    } finally {
      release()
    }
  }

  /** Undefined unless it is a stream that Redis can use, in a cluster that has registrations. */
  #streamId(name: string): number | undefined {
    const { replica } = this.#connection.services.host
    const stream = replica.version < SHARING_VERSION ? undefined : replica.streamOutline(name)
    return stream?.partitions === 1 && !stream.isCompacted && !stream.isStore ? stream.id : undefined
  }

  /** A new login has a new session. */
  #registrationsOf(raw: RawClient): StreamRegistrations {
    if (this.#registrations?.raw === raw) return this.#registrations
    this.#registrations?.close()
    const { name, peer } = this.#connection
    const client = name?.length ? `${name.toString().slice(0, CLIENT_NAME_MAX)} at ${peer}` : peer
    this.#registrations = new StreamRegistrations(raw, backgroundClock, client, (stream) => this.#streamId(stream))
    return this.#registrations
  }

  async #attempt(raw: RawClient, plan: Planner, watched: readonly Condition[] | undefined): Promise<Outcome> {
    await (watched === undefined ? plan.pipeline() : plan.transaction(watched))
    const { steps, reads, writes } = plan
    const isEmpty = steps.every(({ operations, conditions }) => operations.length + conditions.length === 0)
    if (!writes && !isEmpty) await reads.catchUp()
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      for (const step of steps) {
        if (attempt > 0) step.transaction = withoutRuns(step.transaction)
        const needs = reads.view.needsOf(step.transaction)
        if (needs.length > 0) await this.#addIds(step, needs, attempt)
      }
      const transactions: RedisTransaction[] = steps.map(({ transaction }) => transaction)
      const { results, stop } = writes ? await this.#send(raw, plan) : await this.#read(raw, plan, transactions)
      const needsIds = stop !== undefined && 'needs' in stop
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

  /** The ids that were asked for may show that the transaction needs more. */
  async #addIds(step: Step, first: readonly Need[], attempt: number): Promise<void> {
    const { keyspace } = this.#connection.services.host
    const before = step.transaction
    for (let [needs, round] = [first, 0]; needs.length > 0; round++) {
      if (round === ROUNDS_MAX) {
        // If the first needs are not the same any more, others have changed the stream, and another attempt may succeed.
        if (isDeepStrictEqual(keyspace.view.needsOf(before), first)) throw tooManyIds
        return
      }
      if (round > 0) this.#output.signal.throwIfAborted()
      step.transaction = await keyspace.withIds(step.transaction, needs, attempt + round)
      needs = keyspace.view.needsOf(step.transaction)
    }
  }

  /** Only an entry of the log can tell that a TTL is over. A node that went by its own clock might contradict another. */
  async #read(raw: RawClient, plan: Planner, transactions: readonly RedisTransaction[]): Promise<PipelineResult> {
    const result = plan.reads.run(transactions)
    return result.mayBeExpired ? this.#send(raw, plan) : result
  }

  async #send(raw: RawClient, plan: Planner): Promise<PipelineResult> {
    const { keyspace } = this.#connection.services.host
    const frame = plan.frame()
    const result = await keyspace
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

  /** Adds the cause to the error if one of the keys is a queue or stream that Redis cannot use at all. */
  #wrongTypeOf(operations: readonly Operation[]): ErrorReply {
    const { view } = this.#connection.services.host.keyspace
    for (const name of operations.flatMap(namesOf)) {
      const cause = view.whyUnusable(name)
      if (cause !== undefined) return new ErrorReply(`${wrongType.text}: '${name}' is ${cause}, which Redis cannot use`)
    }
    return wrongType
  }

  /** Runs a blocked command again whenever it may succeed, until it does or its time is over. */
  async #wait(raw: RawClient, request: Request, first: Blocked): Promise<Reply> {
    const { signal } = this.#output
    const { host, waiters } = this.#connection.services
    const waiter = waiters.add(first, (name) => host.may(raw.session, 'queues', name))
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
        const { applied, stop } = await this.#apply(raw, [again])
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

/** The groups have moved since the runs were read. The offsets of ids stay true. */
function withoutRuns(transaction: RedisTransaction): RedisTransaction {
  return {
    ...transaction,
    sealed: transaction.sealed?.map(({ streamId, offsets }) => ({ streamId, offsets, runs: [] })),
  }
}

/** Stands for a single request that could not be planned. */
const ALONE = { count: 1 } as Step
