/** The additional state of Kafka groups of the type `consumer` in a checkpoint. */
import { ASSIGNORS, partitionIdOf, splitPartitionId } from '../../../../wire/model/kafka/group-assignment.ts'
import { allOf, converted, flag, integer, oneOf, real, text } from '../../checkpoint/columns.ts'
import { ensure, present } from '../../checkpoint/format/errors.ts'
import { flatMap, map } from '../../checkpoint/snapshot-steps.ts'
import { type Sections, table } from '../../checkpoint/table.ts'
import type { State } from '../../state/state.ts'
import { Membership, NAME_OVERHEAD_CHARACTERS, type Subscription } from '../state/assignments.ts'
import type { KafkaGroup, Member } from '../state/groups.ts'
import { kafkaOf } from '../state/kafka.ts'
import { groupByName } from './groups.ts'

const NAME_LISTS = ['topics', 'streams'] as const
const PARTITION_LISTS = ['target', 'assigned', 'revoking'] as const

const memberByNumber = converted(
  integer,
  ({ number }: Member) => number,
  (number, { state }) => present(kafkaOf(state).consumerGroups.members.get(number), 'member of a consumer group'),
)

function groupsOf(state: State): Iterable<KafkaGroup> {
  return kafkaOf(state).consumerGroups.byName.values()
}

/** A subscription is stored once, with the first member that has it. */
function* membershipRows(group: KafkaGroup) {
  const firstMembers = new Map<Subscription, Member>()
  for (const member of group.assignment === undefined ? [] : group.members.values()) {
    const { subscription } = member.membership!
    yield { ...member.membership!, ...subscription, member, sharesWith: firstMembers.getOrInsert(subscription, member) }
  }
}

function* nameRows(group: KafkaGroup) {
  for (const { member, sharesWith, subscription } of membershipRows(group)) {
    if (member !== sharesWith) yield undefined
    else for (const list of NAME_LISTS) for (const name of subscription[list]) yield { member, list, name }
  }
}

function* partitionRows(group: KafkaGroup) {
  for (const row of membershipRows(group)) {
    yield undefined
    for (const list of PARTITION_LISTS) {
      for (const id of row[list].keys()) {
        const epoch = list === 'target' ? 0 : row[list].get(id)!
        yield { group, member: row.member, list, epoch, ...splitPartitionId(id) }
      }
    }
  }
}

export const assignmentSections = {
  subscribedStreams: table({
    columns: { group: groupByName, name: text, id: integer, partitions: integer },
    rows: ({ state }) =>
      flatMap(groupsOf(state), (group) =>
        map(group.assignment?.streams ?? [], ([name, stream]) => ({ group, name, ...stream })),
      ),
    restore({ group, name, ...stream }, { state }) {
      const assignment = present(group.assignment, 'assignment of a consumer group')
      assignment.streams.set(name, stream)
      assignment.partitions += stream.partitions
      kafkaOf(state).consumerGroups.countPartitions(group)
    },
  }),
  memberships: table({
    columns: {
      ...allOf(['member', 'sharesWith'], memberByNumber),
      ...allOf(['user', 'regex', 'rack'], text),
      ...allOf(['epoch', 'joinEpoch'], integer),
      assignor: oneOf([undefined, ...ASSIGNORS], 'assignor'),
      isAway: flag,
      deadlineMs: real,
    },
    rows: ({ state }) => flatMap(groupsOf(state), membershipRows),
    restore({ member, sharesWith, user, regex, ...fields }, { state }) {
      const subscription =
        member === sharesWith
          ? { user, topics: [], regex, streams: [], members: 0 }
          : present(sharesWith.membership, 'membership').subscription
      member.membership = Object.assign(new Membership(), fields)
      kafkaOf(state).consumerGroups.subscribe(member, subscription)
    },
  }),
  subscriptionNames: table({
    columns: { member: memberByNumber, list: oneOf(NAME_LISTS, 'list of a subscription'), name: text },
    rows: ({ state }) => flatMap(groupsOf(state), nameRows),
    restore({ member, list, name }, { state }) {
      present(member.membership, 'membership').subscription[list].push(name)
      kafkaOf(state).consumerGroups.countMemberCharacters(member, name.length + NAME_OVERHEAD_CHARACTERS)
    },
  }),
  memberPartitions: table({
    columns: {
      group: groupByName,
      member: memberByNumber,
      list: oneOf(PARTITION_LISTS, 'list of partitions'),
      ...allOf(['streamId', 'partition', 'epoch'], integer),
    },
    rows: ({ state }) => flatMap(groupsOf(state), partitionRows),
    restore({ group, member, list, streamId, partition, epoch }, { state }) {
      const [membership, id] = [present(member.membership, 'membership'), partitionIdOf(streamId, partition)]
      if (list === 'target') return void membership.target.add(id)
      const { owned } = present(group.assignment, 'assignment of a consumer group')
      ensure(!owned.has(id), 'a partition has two owners in a consumer group')
      owned.add(id)
      membership[list].set(id, epoch)
      kafkaOf(state).consumerGroups.countPartitions(group)
    },
  }),
} satisfies Sections
