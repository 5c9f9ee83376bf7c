/**
 * Plans and sends a connection's requests until the first one has a result. An attempt that applies nothing ends with a
 * `Reason`, from which `#prepare` sets up the next attempt.
 */

import type { RawClient } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import { limits } from '../../../../wire/limits.ts'
import { ID_MAX } from '../../../../wire/redis/entry-id.ts'
import type { Condition } from '../../../../wire/redis/operations.ts'
import type { Entry } from '../../../../wire/redis/results.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import { ErrorReply, Latin1Reply } from '../../../redis-keyspace/base/replies.ts'
import { identityOf, type ScriptIdentity } from '../../../redis-keyspace/script-identity.ts'
import type { Connection, Plan, Request } from '../command.ts'
import { planRange } from '../commands/stream-reads.ts'
import { partCountOf } from '../request-parts.ts'
import { Conversions, type MissingKey } from '../resident/conversions.ts'
import { rawCommandOf } from '../resident/router.ts'
import { attempt, type Outcome } from './attempt.ts'
import { ATTEMPTS_MAX, contended, sendPipeline } from './frames.ts'
import type { AttemptResult } from './long-attempts.ts'
import { Dependency, Planner } from './planner.ts'
import { BecameResident, Reads } from './reads.ts'
import type { Step } from './steps.ts'

/** The number of entries that are read at a time when a stream is converted to an in-memory (resident) key. */
const CONVERTED_ENTRIES = 1_000
/** A placeholder step for a single request that could not be planned, so that the request gets one error reply. */
const ALONE = { count: 1 } as Step

/** Why an attempt has applied nothing, and must be repeated. */
type Reason =
  /** Other frames have used up the work budget of the log entry. */
  | { readonly type: 'entryFull' }
  /** The requests cannot be sent together. Any of them may be the cause. */
  | { readonly type: 'rejectedTogether' }
  /** Another client has changed a key on which the plan relies. */
  | { readonly type: 'conflict'; readonly step: Step; readonly condition: Condition }
  /** A key must be used as an in-memory key. */
  | ({ readonly type: 'resident' } & MissingKey)
  /** A command of an EXEC needs the result of an earlier one on the same key. */
  | { readonly type: 'dependency'; readonly name: string }
  /** A key is being moved into memory. */
  | { readonly type: 'frozen'; readonly name: string }
  /** The transaction needs more work or memory than a short attempt has. */
  | { readonly type: 'long'; readonly step: Step }

/** The final outcome if the requests cannot be retried, and otherwise nothing. */
type Preparation = Promise<Outcome | undefined>

export class Retries {
  readonly #connection: Connection
  readonly #raw: RawClient
  readonly #signal: AbortSignal
  /** The conditions of WATCH. Undefined unless the requests are those of an EXEC. */
  readonly #watched: readonly Condition[] | undefined
  readonly #reads: Reads
  #requests: readonly Request[]
  #conversions: Conversions | undefined
  #releaseLock: (() => void) | undefined
  #overtaken = 0
  #isSplit = false
  /** Set once the transaction has exceeded a short attempt. */
  #long: ScriptIdentity | undefined

  constructor(
    connection: Connection,
    raw: RawClient,
    signal: AbortSignal,
    requests: readonly Request[],
    watched: readonly Condition[] | undefined,
  ) {
    this.#connection = connection
    this.#raw = raw
    this.#signal = signal
    this.#requests = requests
    this.#watched = watched
    this.#reads = new Reads(connection, raw.session)
    if (watched === undefined || requests.reduce((sum, each) => sum + partCountOf(each), 0) <= limits.batchMessagesMax)
      return
    // So many commands always exceed a short attempt, and decoding them already needs the excuse of a long one.
    this.#long = identityOf(requests.slice(0, 2).map(({ args }) => rawCommandOf(connection, args)))
  }

  /**
   * Resolves when a request has been applied or rejected, or a watched key has changed. Each attempt first gives way to
   * the writers that are queued for the keys in `written`.
   */
  async run(written: readonly string[]): Promise<Outcome> {
    const { host, sharedPipelines } = this.#connection.services
    const kind = this.#watched === undefined ? 'pipeline' : 'transaction'
    try {
      for (;;) {
        const waiting = sharedPipelines.untilHeadLeaves(written, host.config.id)
        if (waiting !== undefined) await waiting
        host.redis.pins.begin(this.#raw.session)
        const plan = new Planner(this.#connection, this.#reads, this.#requests, kind, this.#conversions)
        const result = await this.#attempt(plan).then(
          (outcome) => this.#resultOf(outcome),
          (thrown: unknown) => this.#resultOfThrown(thrown, plan),
        )
        if ('type' in result) this.#reads.discardLoaded()
        const outcome = 'type' in result ? await this.#prepare(result, plan) : result
        if (outcome !== undefined) return this.#isSplit ? { ...outcome, isSplit: true } : outcome
        this.#reads.discardLoaded()
      }
    } finally {
      this.#releaseLock?.()
    }
  }

  #attempt(plan: Planner): Promise<Outcome> {
    const send = (kind?: Attempt) => attempt(this.#raw, plan, this.#signal, this.#watched, kind)
    if (this.#long === undefined) return send()
    const { host, longAttempts } = this.#connection.services
    // A backoff must not keep other clients waiting for room. Only one long attempt is planned and sent at a time.
    this.#connection.releaseBudgets()
    return longAttempts.run(host.principalOf(this.#raw.session) ?? '', this.#long, this.#signal, send, attemptResultOf)
  }

  #resultOf(outcome: Outcome): Reason | Outcome {
    const { applied, stopped, stop } = outcome
    // Merged commands are refused together, although there may be room for some. So they are sent again.
    if (this.#watched === undefined && stop instanceof ErrorReply && stopped!.count > 1)
      return applied.length > 0 ? { ...outcome, stop: undefined } : { type: 'rejectedTogether' }
    return this.#reasonOf(outcome) ?? outcome
  }

  #reasonOf({ applied, stopped, stop }: Outcome): Reason | undefined {
    if (applied.length > 0 || stop instanceof ErrorReply) return undefined
    if (stop === undefined) return { type: stopped === undefined ? 'rejectedTogether' : 'entryFull' }
    if ('long' in stop) return { type: 'long', step: stopped! }
    if ('frozen' in stop) return { type: 'frozen', name: stop.frozen }
    if ('resident' in stop)
      return { type: 'resident', name: stop.resident, others: stop.others, transaction: stopped?.transaction }
    const isWatched = stop.unmet < (this.#watched?.length ?? 0)
    return isWatched ? undefined : { type: 'conflict', step: stopped!, condition: stopped!.conditions[stop.unmet]! }
  }

  #resultOfThrown(thrown: unknown, plan: Planner): Reason | Outcome {
    if (thrown instanceof BecameResident) return { type: 'resident', name: thrown.key }
    if (thrown instanceof Dependency) return { type: 'dependency', name: thrown.name }
    const stop = replyTo(thrown)
    if (this.#watched === undefined && this.#requests.length > 1) return { type: 'rejectedTogether' }
    return { applied: [], stopped: plan.steps[0] ?? ALONE, stop }
  }

  async #prepare(reason: Reason, plan: Planner): Preparation {
    switch (reason.type) {
      case 'entryFull':
        return undefined
      case 'rejectedTogether':
        this.#isSplit = true
        return this.#sendAlone()
      case 'conflict':
        return this.#afterConflict(reason.step, reason.condition, plan)
      case 'resident':
        return this.#provide(reason, plan)
      case 'dependency':
        this.#sendAlone()
        return outcomeOf(this.#converter.force(reason.name))
      case 'frozen':
        this.#sendAlone()
        return outcomeOf(this.#converter.untilUnfrozen(reason.name))
      case 'long':
        this.#long = identityOf(reason.step.commands)
        return this.#sendAlone()
      default:
        return reason satisfies never
    }
  }

  /** Leaves the later requests of a pipeline for the next one. Those of an EXEC stay together. */
  #sendAlone(): undefined {
    if (this.#watched === undefined) this.#requests = this.#requests.slice(0, 1)
  }

  #provide(key: MissingKey, plan: Planner): Preparation {
    // The later requests probably need the same value from the log, so they stay, and the value is sent with each.
    if (this.#connection.services.host.redis.formOf(key.name) !== 'logged') this.#sendAlone()
    return outcomeOf(this.#converter.provide(key, plan.router.isStale))
  }

  /** A write takes the key's lock, so that the retries of this node's connections do not keep defeating each other. */
  async #afterConflict(step: Step, { name, nextAt }: Condition, plan: Planner): Preparation {
    // Limit the retries, since faster consumers can keep popping the list element that this transaction expects.
    if (nextAt !== undefined && ++this.#overtaken === ATTEMPTS_MAX)
      return { applied: [], stopped: step, stop: contended }
    if (plan.writes) this.#releaseLock ??= await this.#connection.services.locks.acquire(name)
    return undefined
  }

  get #converter(): Conversions {
    this.#conversions ??= new Conversions(this.#connection, this.#reads, {
      send: (contents) =>
        sendPipeline(
          this.#connection.services.host.redis,
          this.#raw,
          contents.map((content) => ({ operations: [], contents: [content] })),
        ),
      entriesAfter: (name, id) => this.#entriesAfter(name, id),
    })
    return this.#conversions
  }

  async #entriesAfter(name: string, id: bigint): Promise<readonly Entry[]> {
    let read: ReturnType<typeof planRange> | undefined
    const plan = (into: Plan) => {
      read = planRange(into, name, { from: id + 1n, to: ID_MAX, count: CONVERTED_ENTRIES, mayEndEarly: true })
      return () => null
    }
    const request = { command: { arity: 0, plan }, args: [], bytes: 0 }
    const planner = new Planner(this.#connection, this.#reads, [request], 'pipeline')
    const { applied, stop } = await attempt(this.#raw, planner, this.#signal)
    if (stop instanceof ErrorReply) throw stop
    return applied.length === 0 ? [] : (await read!()).entries
  }
}

/** A failed conversion becomes the error reply of the first request. */
function outcomeOf(conversion: Promise<unknown>): Preparation {
  return conversion.then(
    () => undefined,
    (thrown: unknown) => ({ applied: [], stopped: ALONE, stop: replyTo(thrown) }),
  )
}

function isErrorReply(reply: unknown): boolean {
  return (reply instanceof Latin1Reply ? reply.reply : reply) instanceof ErrorReply
}

function attemptResultOf({ applied: [step], stop }: Outcome): AttemptResult {
  if (step === undefined) return stop instanceof ErrorReply ? 'failed' : 'retryable'
  const { rejection, replies = [] } = step.commandResults ?? {}
  if (rejection !== undefined) return 'failed'
  return replies.some(isErrorReply) ? 'retryable' : 'applied'
}

/** Returns the error reply for a rejection. Any other error is thrown again, and closes the connection. */
function replyTo(thrown: unknown): ErrorReply {
  if (thrown instanceof MeshError && thrown.code !== 'SessionLost') return errorOf(thrown)
  if (thrown instanceof ErrorReply) return thrown
  throw thrown
}
