/** Reads keys and messages from this node, for the commands of one plan. */

import { MeshError } from '../../../../wire/errors.ts'
import type { Need } from '../../../../wire/model/permissions/decisions.ts'
import { missingPermission } from '../../../../wire/model/permissions/refusals.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import type { ListEnd, Operation, RangeRest, ReadType, RedisTransaction } from '../../../../wire/redis/operations.ts'
import type {
  Entry,
  EntryRange,
  KeyDescription,
  LoadedEntries,
  LogRange,
  PipelineResult,
  Result,
} from '../../../../wire/redis/results.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import { ErrorReply } from '../../../redis-keyspace/base/replies.ts'
import { messageOfValue } from '../../../redis-keyspace/values/message.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import type { SessionView } from '../../shared/session-view.ts'
import type { ReplyLoad } from './reply-loads.ts'

export const REPLY_BYTES_MAX = 64 * 1024 * 1024
/**
 * The size limit for the reply to a command that writes, such as XREADGROUP. The state machine aims to stay within
 * `REPLY_BYTES_MAX`, but can overshoot, because it knows only the average message size in a stream segment. This limit
 * leaves room for an overshoot of two whole segments.
 */
export const WRITE_REPLY_BYTES_MAX = 4 * REPLY_BYTES_MAX
/** The estimated overhead of each message in a reply, which counts toward the reply's size limit. */
const ITEM_BYTES = 64

export class ReplyTooLarge extends ErrorReply {}

/** Thrown if a list or stream is converted to an in-memory key while a command reads it. Planning then restarts. */
export class BecameResident extends MeshError {
  readonly key: string

  constructor(key: string) {
    super('Overloaded', `'${key}' was moved into memory during the command`)
    this.key = key
  }
}

/** Whether a read has failed because no node has the message. */
export function isLoss(thrown: unknown): thrown is MeshError & { readonly code: 'OffsetGone' } {
  return thrown instanceof MeshError && thrown.code === 'OffsetGone'
}

export class ReplySize {
  bytes = 0
  readonly add: (bytes: number) => void

  constructor(max = REPLY_BYTES_MAX) {
    this.add = (bytes) => {
      this.bytes += ITEM_BYTES + bytes
      if (this.bytes > max)
        throw new ReplyTooLarge(`REFUSED the reply would have more than ${max} bytes: ask for fewer`)
    }
  }
}

/** The content of a key: `none` if it is missing, `value` for a string or a hash, and `other` for any other type. */
export type Current = { readonly is: 'none' | 'other' } | { readonly is: 'value'; readonly message: Uint8Array }

const NO_KEY: KeyDescription = { kind: 'none', version: '', length: 0 }

/** The parts of a connection that its reads use. */
interface Reader {
  readonly services: { readonly host: AdapterHost }
  readonly load: ReplyLoad
}

export class Reads {
  readonly view: SessionView
  /** The stream entries that were read from segments for the latest attempt to send the pipeline. */
  loaded: LoadedEntries
  /** Set if one write may cause this read on any number of connections. These are then spread over event-loop turns. */
  takesTurns = false
  readonly #load: ReplyLoad
  readonly #host: AdapterHost
  readonly #session: number
  #caughtUp: Promise<void> | undefined

  constructor({ services: { host }, load }: Reader, session: number) {
    this.#load = load
    this.loaded = this.#noEntries()
    this.#host = host
    this.#session = session
    this.view = host.viewOf(session)
  }

  /** The cluster's wall clock. */
  get nowMs(): number {
    return this.#host.cluster.now()
  }

  /** Drops what was loaded for an attempt that has applied nothing. */
  discardLoaded(): void {
    this.#load.end()
    if (this.loaded.streams.size > 0) this.loaded = this.#noEntries()
  }

  #noEntries(): LoadedEntries {
    return { bytes: 0, streams: new Map(), onBytes: this.#load.add }
  }

  /** Resolves when the replica has applied every write that was confirmed before the first call of this method. */
  catchUp(): Promise<void> {
    this.#caughtUp ??= this.#host.cluster.catchUp()
    return this.#caughtUp
  }

  /** A key that the user may not see is described as missing. The state machine then rejects the transaction. */
  describe(name: string): KeyDescription {
    return this.view.describeKey(name) ?? NO_KEY
  }

  /** Returns the list element that a pop at this end would take, if known, and protects it from log compaction. */
  nextPopped(name: string, end: ListEnd): MessageHandle | undefined {
    const next = this.view.nextPopped(name, end)
    if (next !== undefined) this.#host.redis.pins.add(this.#session, { results: [[{ messages: [next] }]] })
    return next
  }

  run(transactions: readonly RedisTransaction[]): PipelineResult {
    const result = this.#host.redis.read(this.#session, transactions)
    if (result === undefined) throw new MeshError('SessionLost', 'the session of the connection has ended')
    const { results, stop } = result
    if (stop !== undefined && 'code' in stop && stop.code === 'Forbidden') this.#audit(transactions[results.length]!)
    return result
  }

  /** A read has no log entry, so the machine cannot report its rejection to the audit log. */
  #audit({ operations }: RedisTransaction): void {
    const subject = operations.find(({ name }) => !this.view.may('read', name))?.name
    if (subject === undefined) return
    this.#host.auditOf(this.#session)?.rejected({ action: 'peek', subject, isRoutine: true }, 'Forbidden')
  }

  /** Rejects with NOPERM if the user lacks one of the permissions even after the replica has caught up. */
  async require(name: string, needs: readonly Need[]): Promise<void> {
    const missing = () => needs.find((need) => !this.view.may(need, name))
    if (missing() !== undefined) await this.catchUp()
    const [need, user] = [missing(), this.#host.principalOf(this.#session)]
    if (need === undefined) return
    if (user === undefined) throw new MeshError('SessionLost', 'the session of the connection has ended')
    this.#host.auditOf(this.#session)?.rejected({ action: 'put', subject: name, isRoutine: true }, 'Forbidden')
    throw errorOf({ code: 'Forbidden', message: missingPermission(user, need, name) })
  }

  /** Runs one read that needs no ids of sealed entries. Throws an error reply if the permission is denied. */
  one<Type extends ReadType>(operation: Operation<Type> & { readonly type: Type }): Result<Type> {
    const { results, stop } = this.run([{ operations: [operation as Operation] }])
    if (stop !== undefined && 'code' in stop) throw errorOf(stop)
    if (stop !== undefined && 'resident' in stop) throw new BecameResident(stop.resident)
    return results[0]![0] as Result<Type>
  }

  async current({ kind, length, logRange, value }: KeyDescription, size?: ReplySize): Promise<Current> {
    const message = value === undefined ? undefined : messageOfValue(value as Value)
    if (message !== undefined) {
      size?.add(message.length)
      return { is: 'value', message }
    }
    if (logRange !== undefined) return { is: 'value', message: (await this.messages([logRange], size))[0]! }
    return { is: kind === 'none' || (kind === 'list' && length === 0) ? 'none' : 'other' }
  }

  messages(logRanges: readonly LogRange[], size = new ReplySize()): Promise<Uint8Array[]> {
    return this.#loading(size, (onBytes) => this.#host.redis.messagesAt(logRanges, onBytes))
  }

  entries(ranges: readonly EntryRange[], size = new ReplySize()): Promise<Entry[][]> {
    return this.#loading(size, (onBytes) => this.#host.redis.entriesOf(ranges, this.loaded, onBytes))
  }

  #loading<Result>(size: ReplySize, load: (onBytes: (bytes: number) => void) => Promise<Result>): Promise<Result> {
    const before = size.bytes
    return this.#load.run(() => {
      size.bytes = before
      return load((bytes) => {
        size.add(bytes)
        this.#load.add(bytes)
      })
    })
  }

  pastLoss(name: string, rest: RangeRest, isReversed: boolean): Promise<RangeRest> {
    return this.#host.redis.pastLoss(name, rest, isReversed)
  }
}
