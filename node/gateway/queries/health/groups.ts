/** Answers the queries about groups of all kinds: `groupPage`, `group` and `seekPlan`. */

import { MeshError } from '../../../../wire/errors.ts'
import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import {
  GROUP_KINDS,
  type GROUP_ORDERS,
  type GroupDetails,
  type GroupKind,
  type GroupPage,
  type GroupSummary,
  type SeekPlan,
} from '../../../../wire/model/management/groups.ts'
import { idText } from '../../../../wire/redis/entry-id.ts'
import type { GroupView, Machine } from '../../../machine/index.ts'
import type { PartitionReader } from '../../reads/partition-reader.ts'
import { keyFor, searching, topKOf } from '../listings.ts'
import type { QueryPermissions } from '../permissions.ts'
import { readEntryId } from '../redis/entry-ids.ts'
import { longest, type Progress } from './progress.ts'

const sortKeys: Record<(typeof GROUP_ORDERS)[number], (row: GroupSummary) => number> = {
  name: () => 0,
  lag: ({ lag, uncommitted = 0 }) => lag + uncommitted,
  inFlight: ({ inFlight = 0 }) => inFlight,
  members: ({ members }) => members,
  stalled: ({ stalledMs = -1 }) => stalledMs,
}

interface Source {
  readonly machine: Machine
  readonly partitions: PartitionReader
}

export class GroupQueries {
  readonly #source: Source
  readonly #progress: Progress

  constructor(source: Source, progress: Progress) {
    this.#source = source
    this.#progress = progress
  }

  *page(query: QueryRequest<'groupPage'>, permissions: QueryPermissions): Generator<undefined, GroupPage> {
    const [keyOf, fits] = [keyFor(sortKeys, query.sort ?? 'name'), searching(query.search)]
    const selection = topKOf(query, isBefore)
    for (const view of this.#source.machine.health.groups()) {
      const [{ kind, name }, stream] = [view, view.stream.name]
      if ((query.name || stream) === stream && fits(`${stream}.${name}`) && sees(permissions, kind, stream, name)) {
        const row = withStall(view.summary(), longest(this.#progress.ofGroup(view)))
        selection.offer({ row, key: keyOf(row) })
      }
      yield
    }
    return { total: selection.total, groups: selection.take().map(({ row }) => row) }
  }

  details(query: QueryRequest<'group'>, permissions: QueryPermissions): GroupDetails {
    const view = this.#find(query, permissions)
    const times = this.#progress.ofGroup(view)
    const details = { ...withStall(view.summary(), longest(times)), ...view.details() }
    if (view.kind !== 'kafka') return details
    return { ...details, partitions: details.partitions.map((row) => withStall(row, times[row.partition])) }
  }

  async planSeek(query: QueryRequest<'seekPlan'>, permissions: QueryPermissions, session: number): Promise<SeekPlan> {
    const { health } = this.#source.machine
    const view = this.#find(query, permissions)
    const plan = health.planSeek(session, view, query.seek ?? {})
    if ('code' in plan) throw new MeshError(plan.code, plan.message)
    if (view.kind !== 'redis') return plan
    const offset = plan.offsets[0]!
    const [previous, next] = [offset - 1, offset].map((each) => health.entryIdAt(view.stream.name, each))
    const before = await readEntryId(this.#source, previous!, offset - 1).catch((error: MeshError) => {
      if (error.code !== 'OffsetGone') throw error
    })
    if (typeof before === 'bigint') return { ...plan, lastId: idText(before) }
    // A Redis group's position is the id of the stream entry before the seek target, but that entry cannot be read. Use
    // the id of the next readable entry minus 1 instead.
    let after = await readEntryId(this.#source, next!, offset)
    while (typeof after !== 'bigint')
      after = await readEntryId(this.#source, health.entryIdAt(view.stream.name, after.lostUntil), after.lostUntil)
    return { ...plan, lastId: idText(after > 0n ? after - 1n : 0n) }
  }

  /**
   * Finds the group that the query names. If the query has no `kind` and several protocols have such a group, the SDK's
   * group is chosen. The errors do not reveal whether a group exists that the user may not see.
   */
  #find({ name: stream = '', group = '', kind }: QueryRequest<'group'>, permissions: QueryPermissions): GroupView {
    const what = `group '${group}' of the stream '${stream}'`
    const kinds = GROUP_KINDS.filter((each) => (kind ?? each) === each)
    if (kinds.length === 0) throw new MeshError('Validation', `kind must be one of ${GROUP_KINDS.join(', ')}`)
    const visible = kinds.filter((each) => sees(permissions, each, stream, group))
    const [first, second] = visible.flatMap((each) => this.#source.machine.health.group(each, stream, group) ?? [])
    if (first === undefined) {
      if (visible.includes(kinds[0]!)) throw new MeshError('NotFound', `there is no ${what}`)
      throw new MeshError('Forbidden', `the user lacks the permission 'read' for the ${what}`)
    }
    if (first.kind === 'sdk' || second === undefined) return first
    throw new MeshError('Validation', `both Kafka and Redis have a ${what}; name its kind`)
  }
}

/** Seeing a group needs the same permission as describing it through its own protocol. */
function sees(permissions: QueryPermissions, kind: GroupKind, stream: string, group: string): boolean {
  if (kind === 'sdk') return permissions.seesQueue(`${stream}.${group}`)
  return kind === 'kafka' ? permissions.seesOffsets(group, stream) : permissions.seesStream(stream)
}

function withStall<Row>(row: Row, stalledMs: number | undefined): Row {
  return stalledMs === undefined ? row : { ...row, stalledMs }
}

function isBefore(a: GroupSummary, b: GroupSummary): boolean {
  if (a.group !== b.group) return a.group < b.group
  return a.stream === b.stream ? a.kind < b.kind : a.stream < b.stream
}
