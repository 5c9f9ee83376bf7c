/** Consumer groups in a checkpoint. Each protocol of a member has a row of its own, which bounds the size of rows. */
import { consumerGroupStates } from '../../../../wire/model/consumer-group.ts'
import { addKafkaGroup } from '../../kafka/rules/group-lifecycle.ts'
import type { KafkaGroup } from '../../kafka/state/groups.ts'
import type { State } from '../../state/state.ts'
import { type GroupProgress, NO_PROGRESS } from '../../stream/group-progress.ts'
import type { CaptureSteps, Capturing } from '../capture-steps.ts'
import { CheckpointFormatError, type ChunkReader, Section } from '../format.ts'
import { type Rows, TableRows } from '../rows.ts'

const GROUP_TEXTS = ['protocolType', 'protocol', 'leader'] as const
const GROUP_NUMBERS = ['generation', 'deadlineMs', 'usedMs', 'retentionMs'] as const

/** The last columns of a committed offset or a reader group. */
export function progressColumns({ rules }: State, { read, missed, countedTo } = NO_PROGRESS): number[] {
  return rules.reportsAllProtocols ? [read, missed, countedTo] : []
}

export function readProgress({ rules }: State, from: ChunkReader): GroupProgress {
  if (!rules.reportsAllProtocols) return NO_PROGRESS
  return { read: from.number(), missed: from.number(), countedTo: from.integer() }
}

export function* captureKafkaGroups(state: State, steps: CaptureSteps): Capturing<Rows[]> {
  const { consumerGroups } = state
  const groups = new TableRows(Section.consumerGroups, GROUP_NUMBERS.length + 3, 0, GROUP_TEXTS.length + 2)
  const members = new TableRows(Section.consumerGroupMembers, 7, consumerGroups.members.size, 6)
  const protocols = new TableRows(Section.memberProtocols, 1, consumerGroups.members.size, 2)
  const offsets = new TableRows(Section.committedOffsets, 2 + progressColumns(state).length, consumerGroups.offsets, 3)
  for (const group of consumerGroups.byName.values()) {
    const phase = [consumerGroupStates.indexOf(group.state), group.timer.atMs, consumerGroups.disruptedMs]
    addRow(
      groups,
      [group.name, group.creator, ...GROUP_TEXTS.map((name) => group[name])],
      [...GROUP_NUMBERS.map((name) => group[name]), ...phase],
    )
    for (const member of group.everyone()) {
      const { number, id, instance = '', client, host, assignment } = member
      const times = [member.sessionTimeoutMs, member.rebalanceTimeoutMs, member.heardMs]
      const flags = [member.isJoining, member.mustSync, group.pending.has(id)].map(Number)
      addRow(members, [group.name, id, instance, client, host, assignment], [number, ...times, ...flags])
      for (const { name, metadata } of member.protocols) addRow(protocols, [name, metadata], [number])
    }
    for (const [stream, partitions] of group.offsets) {
      yield* steps.each(partitions, ([partition, { offset, metadata, progress }]) => {
        addRow(offsets, [group.name, stream, metadata], [partition, offset, ...progressColumns(state, progress)])
      })
    }
  }
  return [groups, members, protocols, offsets]
}

export function restoreKafkaGroup(state: State, from: ChunkReader): void {
  const name = from.text()
  if (state.consumerGroups.byName.has(name)) throw new CheckpointFormatError('a consumer group is there twice')
  const group = addKafkaGroup(state, name, from.text())
  for (const field of GROUP_TEXTS) group[field] = from.text()
  for (const field of GROUP_NUMBERS) group[field] = from.number()
  const phase = consumerGroupStates[from.integer()]
  if (phase === undefined) throw new CheckpointFormatError('a consumer group has no known state')
  group.state = phase
  state.timers.set(group.timer, from.number())
  state.consumerGroups.disruptedMs = from.number()
}

export function restoreMember(state: State, from: ChunkReader): void {
  const group = readGroup(state, from)
  const [id, instance, client, host] = [from.text(), from.text() || undefined, from.text(), from.text()]
  const [assignment, number] = [from.text(), from.integer()]
  const [sessionTimeoutMs, rebalanceTimeoutMs, heardMs] = [from.integer(), from.integer(), from.number()]
  const [isJoining, mustSync, isPending] = [from.flag(), from.flag(), from.flag()]
  if (state.consumerGroups.members.has(number) || group.members.has(id) || group.pending.has(id)) {
    throw new CheckpointFormatError('a member of a consumer group is there twice')
  }
  const identity = { number, id, instance, client, host, protocols: [], sessionTimeoutMs, rebalanceTimeoutMs }
  state.consumerGroups.addMember(group, { ...identity, assignment, heardMs, isJoining, mustSync }, isPending)
}

export function restoreMemberProtocol({ consumerGroups }: State, from: ChunkReader): void {
  const [name, metadata, member] = [from.text(), from.text(), consumerGroups.members.get(from.integer())]
  if (member === undefined) throw new CheckpointFormatError('a protocol belongs to an unknown member')
  consumerGroups.setProtocols(member, [...member.protocols, { name, metadata }])
}

export function restoreCommittedOffset(state: State, from: ChunkReader): void {
  const group = readGroup(state, from)
  const [stream, metadata, partition, offset] = [
    state.streams.get(from.text()),
    from.text(),
    from.integer(),
    from.number(),
  ]
  if (stream?.partitions[partition] === undefined)
    throw new CheckpointFormatError('a committed offset lacks its partition')
  state.consumerGroups.setOffset(group, { stream: stream.name, partition, offset, metadata }, readProgress(state, from))
}

function addRow(rows: TableRows, texts: readonly string[], numbers: readonly number[]): void {
  rows.row()
  for (const text of texts) rows.text(text)
  for (const number of numbers) rows.put(number)
}

function readGroup({ consumerGroups }: State, from: ChunkReader): KafkaGroup {
  const group = consumerGroups.byName.get(from.text())
  if (group === undefined) throw new CheckpointFormatError('a row refers to a consumer group that is not there')
  return group
}
