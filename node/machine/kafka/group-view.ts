/** Describes Kafka groups for operators. */
import { type PartitionId, splitPartitionId } from '../../../wire/model/kafka/group-assignment.ts'
import { MEMBERS_LISTED_MAX } from '../../../wire/model/management/groups.ts'
import type { GroupSource, GroupView } from '../queries/group-view.ts'
import { deny } from '../routing/authorize.ts'
import type { State, Stream } from '../state/state.ts'
import { statsOf, streamsOf } from './lag.ts'
import { CHARACTERS_PER_WORK, peekClassicAssignment, peekClassicTopics } from './rules/classic-metadata.ts'
import type { KafkaGroup, Member } from './state/groups.ts'
import { groupNamed, kafkaOf } from './state/kafka.ts'

export const kafkaGroupSource: GroupSource = {
  *all(state, hasOffsets) {
    const { byName } = kafkaOf(state).consumerGroups
    for (const group of byName.values()) {
      for (const name of hasOffsets ? group.offsets.keys() : streamsOf(state, group)) {
        const stream = state.streams.get(name)
        if (stream !== undefined && byName.get(group.name) === group) yield viewOf(state, group, stream)
      }
    }
  },
  get(state, streamName, name) {
    const [stream, group] = [state.streams.get(streamName), groupNamed(state, name)]
    return stream && group && streamsOf(state, group).has(streamName) ? viewOf(state, group, stream) : undefined
  },
}

/** Unlike `streamsOf`, this decodes the subscription of every member, since a deletion depends on it. */
export function hasKafkaGroups(state: State, { name }: Stream, work: Pick<State, 'workUnits'>): boolean {
  const { byName, characters } = kafkaOf(state).consumerGroups
  work.workUnits += byName.size + Math.ceil(characters / CHARACTERS_PER_WORK)
  const subscribes = ({ protocols }: Member) => peekClassicTopics(state, protocols[0]?.metadata ?? '').includes(name)
  return [...byName.values()].some(({ offsets, assignment, members, protocolType }) => {
    if (offsets.has(name)) return true
    return assignment?.streams.has(name) ?? (protocolType === 'consumer' && [...members.values()].some(subscribes))
  })
}

function partitionsOf(state: State, group: KafkaGroup, { membership, assignment }: Member): PartitionId[] {
  if (membership !== undefined) return [...membership.assigned.keys(), ...membership.revoking.keys()]
  return group.protocolType === 'consumer' ? peekClassicAssignment(state, assignment) : []
}

function viewOf(state: State, group: KafkaGroup, stream: Stream): GroupView {
  const { name, members } = group
  const committed = group.offsets.get(stream.name)
  return {
    kind: 'kafka',
    name,
    stream,
    positions() {
      const positions: number[] = []
      for (const [number, { offset }] of committed ?? []) {
        if (offset >= 0 && stream.partitions[number]!.countFrom(offset) > 0) positions[number] = offset
      }
      return positions
    },
    summary() {
      const { lag, uncommitted, missed = 0, oldestMs } = statsOf(group, stream)
      return {
        kind: 'kafka',
        stream: stream.name,
        group: name,
        lag,
        ...(uncommitted !== undefined && { uncommitted }),
        missed,
        members: members.size,
        ...(oldestMs !== undefined && { oldestMs }),
        ...(group.state !== 'empty' && group.state !== 'stable' && { condition: 'rebalancing' }),
      }
    },
    details: () => ({
      partitions: stream.partitions.map((each, partition) => {
        const offset = committed?.get(partition)?.offset ?? -1
        const position = offset < 0 ? { lag: 0 } : { offset, lag: each.countFrom(offset) }
        return { partition, first: each.first, next: each.next, ...position }
      }),
      memberList: [...members.values()].slice(0, MEMBERS_LISTED_MAX).map((member) => ({
        id: member.id,
        client: member.client,
        host: member.host,
        partitions: partitionsOf(state, group, member)
          .map(splitPartitionId)
          .flatMap(({ streamId, partition }) => (streamId === stream.id ? partition : []))
          .sort((a, b) => a - b),
      })),
      deliveries: [],
    }),
    checkSeek(session) {
      const denial = deny(state, session, 'read group', name) ?? deny(state, session, 'read stream', stream.name)
      // Active members do not fail this check, so an operator can preview a seek before stopping the consumers.
      return denial ?? { retentionMs: group.retentionMs }
    },
  }
}
