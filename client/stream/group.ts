/** The handle of a group: a queue that reads its messages from a stream. The handle itself has no state. */
import { MeshError } from '../../wire/errors.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { queueSettings } from '../../wire/model/queue-settings.ts'
import type { GroupStart, StreamInfo } from '../../wire/model/stream.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { flag } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Body } from '../message/message.ts'
import type { StandardSchema } from '../message/schema.ts'
import { type Patterns, patternsOf } from '../message/topic.ts'
import { Queue, type QueueChanges, type StatsOptions } from '../queue/queue.ts'
import { readSettings } from '../queue/setting-checks.ts'
import type { Session } from '../session.ts'
import { startOffsets } from './page-source.ts'
import { type ReadFrom, startOf } from './read-options.ts'
import { StreamCalls } from './stream-calls.ts'

/** The settings for `group.declare`: all settings of a queue, plus `start` and `match`. */
export type GroupOptions = QueueChanges & {
  /** Where a new group begins. A group that exists ignores it. Default `'first'`. */
  readonly start?: ReadFrom | undefined
  /**
   * Up to 32 topic patterns. From now on the group reads only the messages whose topics match one of them. With `[]` it
   * reads all messages. Default: the group's present patterns, or all messages.
   */
  readonly match?: Patterns | undefined
}

/** Options of `group.seek`. */
export interface SeekOptions {
  /** With `true` the group does not move, and the result shows what the seek would do. Default `false`. */
  readonly dryRun?: boolean | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** The result of `group.seek`. If the group filters topics with `match`, its numbers are upper bounds. */
export interface SeekResult {
  /** The number of messages that the group still had to deliver before the seek. */
  readonly before: number
  /** The number of messages that the group has to deliver from the new position. */
  readonly after: number
}

/** The result of `group.lag`. If the group filters topics with `match`, its numbers are upper bounds. */
export interface GroupLag {
  /** The number of messages that the group still has to deliver, without those in flight. */
  readonly messages: number
  /** The approximate age of the oldest undelivered message, in milliseconds. */
  readonly ms: number
  /** The number of messages that were removed or lost before the group read them. */
  readonly missed: number
}

/**
 * The handle of a group, returned by `stream.group(name)`. A group is a queue named `<stream>.<name>` that reads its
 * messages from the stream. Its consumers share them, and all settings and calls of a queue apply.
 */
export class Group<
  T = Body,
  Given = T,
  Output = Body,
  Progress = Body,
  OutputGiven = Output,
  ProgressGiven = Progress,
> extends Queue<T, Given, Output, Progress, OutputGiven, ProgressGiven> {
  readonly #calls: StreamCalls
  readonly #session: Session
  readonly #settings: Settings
  readonly #schema: StandardSchema<T, Given> | undefined

  constructor(stream: string, name: string, session: Session, settings: Settings, schema?: StandardSchema<T, Given>) {
    super(`${stream}.${name}`, schema, session, settings)
    this.#calls = new StreamCalls(stream, session, settings)
    this.#session = session
    this.#settings = settings
    this.#schema = schema
    session.handleKinds.addGroup(stream, name)
  }

  /** Returns a handle of the same group whose jobs have typed results and progress, like `queue.returning`. */
  override returning<R = Body, P = Body, RGiven = R, PGiven = P>(
    result?: StandardSchema<R, RGiven>,
    progress?: StandardSchema<P, PGiven>,
  ): Group<T, Given, R, P, RGiven, PGiven> {
    const stream = this.#calls.name
    const name = this.name.slice(stream.length + 1)
    const group = new Group<T, Given, R, P, RGiven, PGiven>(stream, name, this.#session, this.#settings, this.#schema)
    return Queue.withJobSchemas(group, { result, progress })
  }

  /**
   * Creates the group, or changes the settings that are named. Needs the permission `read` for the stream too. Rejects
   * with `NotFound` if there is no such stream, and with `Precondition` if another queue has the group's name.
   */
  override declare(settings?: GroupOptions, options?: CallOptions): Promise<void> {
    return this.#session.allowUnawaited('declare', this.#declare(settings ?? {}, options))
  }

  /**
   * Makes the group continue at another position. The group drops the messages that it has already read from the
   * stream, including those that wait for a retry. Messages in flight get their `signal` aborted, as with `remove`.
   * Needs the permission `read` for the stream too. Rejects with `OffsetGone` for an offset or a position that the
   * retention has removed.
   */
  async seek(to: ReadFrom, options: SeekOptions = {}): Promise<SeekResult> {
    rejectUnknown('seek', options, ['dryRun', 'signal'])
    checkQueueName(this.name)
    const dryRun = flag('dryRun', options.dryRun, false)
    const start = await resolveStart(this.#calls, this.#session, to, options.signal)
    const command = { type: 'seekGroup', queue: this.name, dryRun, ...start } as const
    return (await this.#calls.command(command, options.signal)) as unknown as SeekResult
  }

  /** Returns how far the group is behind its stream. Rejects with `NotFound` if there is no such group. */
  async lag(options?: StatsOptions): Promise<GroupLag> {
    const { group } = await this.stats(options)
    if (group === undefined) throw this.#notAGroup()
    const { lag, oldestMs, missed } = group
    return {
      messages: lag,
      ms: oldestMs === undefined ? 0 : Math.max(0, this.#session.clock.wallMs() - oldestMs),
      missed,
    }
  }

  /** Deletes the group, if there is one. Rejects with `Precondition` if an ordinary queue has its name. */
  override delete(options?: CallOptions): Promise<void> {
    return this.#session.allowUnawaited('delete', this.#delete(options))
  }

  async #delete(options: CallOptions | undefined): Promise<void> {
    const signal = rejectUnknown('delete', options)
    const stats = await this.stats({ consistent: true, signal }).catch((error: MeshError) => {
      // Continue if the stats are unavailable, because a user may be allowed to delete a queue but not to see it.
      if (error.code !== 'NotFound' && error.code !== 'Forbidden') throw error
    })
    if (stats !== undefined && stats.group === undefined) throw this.#notAGroup()
    await super.delete({ signal })
  }

  #notAGroup(): MeshError {
    return new MeshError('Precondition', `the queue '${this.name}' is not a group of a stream`)
  }

  async #declare(options: GroupOptions, callOptions: CallOptions | undefined): Promise<void> {
    const signal = rejectUnknown('declare', callOptions)
    rejectUnknown('declare', options, ['start', 'match', ...Object.keys(queueSettings)])
    checkQueueName(this.name)
    const { start = 'first', match: patterns, ...others } = options
    const settings = readSettings(others)
    const match = patterns === undefined ? undefined : patternsOf([patterns].flat())
    // Do not await anything if `start` is `'first'` or `'new'`, which need no query for offsets. The command is then
    // sent before the client's later publishes.
    const resolved = start === 'first' || start === 'new' ? { start } : await this.#resolveForNew(start, signal)
    const command = { type: 'declareGroup', stream: this.#calls.name, queue: this.name, settings, match } as const
    await this.#calls.command({ ...command, ...resolved }, signal)
  }

  /**
   * Resolves the option `start` of `group.declare`. If the group already exists, an invalid position is ignored,
   * because a service passes the same `start` at every launch, even after that position has become invalid.
   */
  async #resolveForNew(from: ReadFrom, signal: AbortSignal | undefined): Promise<GroupStart> {
    startOf(from)
    try {
      return await resolveStart(this.#calls, this.#session, from, signal)
    } catch (error) {
      const stats = await this.stats({ consistent: true, signal }).catch(() => undefined)
      if (stats?.group === undefined) throw error
      return {}
    }
  }
}

/** Converts a start position into the fields of a group command. A time, for example, is resolved to offsets. */
export async function resolveStart(
  calls: StreamCalls,
  session: Session,
  from: ReadFrom,
  signal: AbortSignal | undefined,
): Promise<GroupStart> {
  const start = startOf(from)
  if (start.kind === 'first' || start.kind === 'new') return { start: start.kind }
  const query = { consistent: true, ...(start.kind === 'time' && { timeMs: start.timeMs }) }
  const info: StreamInfo = await calls.info(query, signal)
  const { identity } = info
  const offsets = startOffsets(info, start, session.settles.idPrefix + identity)
  return { start: offsets, identity, orLater: start.kind === 'time' || start.kind === 'last' }
}
