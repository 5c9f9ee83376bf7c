/** Lists, describes and seeks the groups of the SDK, Kafka and Redis. Each kind has its own seek command (ADR 56). */

import { MeshError } from '../../wire/errors.ts'
import { encodePipeline } from '../../wire/frames/pipeline.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import type { QueryRequest } from '../../wire/frames/queries.ts'
import {
  GROUP_KINDS,
  GROUP_ORDERS,
  type GroupDetails,
  type GroupKind,
  type GroupPage,
  IN_FLIGHT_LISTED_MAX,
  type SeekPlan,
} from '../../wire/model/management/groups.ts'
import { checkStreamName, checkText } from '../../wire/model/name-checks.ts'
import type { GroupStart } from '../../wire/model/stream.ts'
import { ID_MAX, idText, readId } from '../../wire/redis/entry-id.ts'
import type { Settings } from '../base/connect-options.ts'
import { flag } from '../base/option-values.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import { STATS_OPTIONS, type StatsOptions } from '../queue/queue.ts'
import type { Session } from '../session.ts'
import { Group, resolveStart, type SeekOptions, type SeekResult } from '../stream/group.ts'
import type { ReadFrom } from '../stream/read-options.ts'
import { StreamCalls } from '../stream/stream-calls.ts'
import { type PageOptions, readPageOptions } from './listings.ts'

/** Identifies a group of the SDK, Kafka or Redis. A row of `admin.groups` can be passed as it is. */
export interface GroupName {
  /** The name of the stream. */
  readonly stream: string
  /** The name of the group. */
  readonly group: string
  /** The group's kind, needed only if several kinds have this name. Default: the SDK's group, or the only match. */
  readonly kind?: GroupKind | undefined
}

/** Options of `admin.groups`. `search` matches the names of groups and of their streams. */
export interface GroupPageOptions extends PageOptions {
  /** Only the groups of this stream. Default: all. */
  readonly stream?: string | undefined
  /** The sort key. Default `name`. */
  readonly sort?: 'name' | 'lag' | 'inFlight' | 'members' | 'stalled' | undefined
}

export class Groups {
  readonly #session: Session
  readonly #settings: Settings

  constructor(session: Session, settings: Settings) {
    this.#session = session
    this.#settings = settings
  }

  async page({ stream: name, ...options }: GroupPageOptions = {}): Promise<GroupPage> {
    if (name !== undefined) checkStreamName(name)
    const query = { ...readPageOptions('groups', options, GROUP_ORDERS), ...defined({ name }) }
    return await this.#session.queries.ask('groupPage', query, { signal: options.signal })
  }

  async details(name: GroupName, options: StatsOptions = {}): Promise<GroupDetails> {
    rejectUnknown('group', options, STATS_OPTIONS)
    const { signal } = options
    const details = await this.#describe(name, flag('consistent', options.consistent, false), signal)
    if (details.kind !== 'sdk' || details.inFlight === 0) return details
    const held = await this.#handleOf(name).inFlight({ max: IN_FLIGHT_LISTED_MAX, signal })
    const deliveries = held.map(({ id, consumer, attempt, since }) => {
      return { id, member: String(consumer), attempt, ...(since && { sinceMs: since.getTime() }) }
    })
    return { ...details, deliveries }
  }

  async seek(name: GroupName, to: ReadFrom, options: SeekOptions = {}): Promise<SeekResult> {
    rejectUnknown('seekGroup', options, ['dryRun', 'signal'])
    const [query, dryRun, { signal }] = [queryOf(name), flag('dryRun', options.dryRun, false), options]
    const kind = name.kind ?? (await this.#describe(name, true, signal)).kind
    if (kind === 'sdk') return await this.#handleOf(name).seek(to, options)
    const { queries, publisher } = this.#session
    const planFor = async (seek: GroupStart) =>
      await queries.ask('seekPlan', { ...query, kind, seek, consistent: true }, { signal })
    const calls = new StreamCalls(name.stream, this.#session, this.#settings)
    const plan = await planFor(await resolveStart(calls, this.#session, to, signal))
    const result = { before: plan.before, after: plan.after }
    if (dryRun) return result
    if (kind === 'kafka') await commitOffsets(calls, name, plan, signal)
    else {
      await publisher.sendBatch(setIdFrame(name, plan), this.#settings.publishTimeoutMs, 'pipeline')
      // The cluster does not report whether the seek of a Redis group has succeeded. To detect a failure, query the
      // group again. The query fails if the group was deleted or the user has lost the permission.
      const { streamId } = await planFor({ start: 'first' }).catch((cause: MeshError) => {
        throw unconfirmed(cause)
      })
      if (streamId !== plan.streamId) throw unconfirmed(new MeshError('Precondition', 'the stream was created again'))
    }
    return result
  }

  async #describe(name: GroupName, consistent: boolean, signal: AbortSignal | undefined): Promise<GroupDetails> {
    const query = { ...queryOf(name), consistent }
    return await this.#session.queries.ask('group', query, { signal })
  }

  #handleOf({ stream, group }: GroupName): Group {
    return new Group(stream, group, this.#session, this.#settings)
  }
}

function queryOf(name: GroupName): QueryRequest<'group'> {
  if (typeof name?.group !== 'string') throw new MeshError('Validation', 'a group is named by { stream, group }')
  const { stream, group, kind } = name
  checkStreamName(stream)
  if (kind !== undefined && !GROUP_KINDS.includes(kind)) {
    throw new MeshError('Validation', `kind must be one of ${GROUP_KINDS.join(', ')}`)
  }
  return { name: stream, group: checkText('group', group), ...defined({ kind }) }
}

async function commitOffsets(
  calls: StreamCalls,
  { stream, group }: GroupName,
  { offsets: numbers, retentionMs }: SeekPlan,
  signal: AbortSignal | undefined,
): Promise<void> {
  const offsets = numbers.map((offset, partition) => ({ stream, partition, offset, metadata: '' }))
  try {
    await calls.command({ type: 'commitOffsets', group, member: '', generation: -1, offsets, retentionMs }, signal)
  } catch (cause) {
    if ((cause as MeshError).code !== 'UnknownMember') throw cause
    const message = `the Kafka group '${group}' has members, which would overwrite its offsets; stop them first`
    throw new MeshError('Precondition', message, { cause })
  }
}

/**
 * Builds the frame for XGROUP SETID. The frame carries the offset of the target entry as well as its Redis id. The
 * entry may move into a segment file before the frame is applied, and the state machine cannot look ids up there.
 */
function setIdFrame({ stream, group }: GroupName, { lastId, offsets, streamId }: SeekPlan): PublishFrameBuilder {
  const operations = [{ type: 'moveGroup', name: stream, group, after: lastId }] as const
  const next = readId(lastId!) + 1n
  const sealed = next > ID_MAX ? [] : [{ streamId, offsets: [[idText(next), offsets[0]!] as const], runs: [] }]
  const builder = new PublishFrameBuilder(encodePipeline([{ operations, sealed }]))
  builder.add('', new Uint8Array(0))
  return builder
}

function unconfirmed(cause: MeshError): MeshError {
  return new MeshError(cause.code, `the seek was sent, and may or may not have moved the group: ${cause.message}`, {
    outcome: 'unknown',
    cause,
  })
}
