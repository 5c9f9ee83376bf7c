/**
 * Kafka's consumer groups in a checkpoint. To bound the size of rows, each protocol of a member has its own row, and long
 * metadata and assignments continue in further rows.
 */
import { consumerGroupStates } from '../../../../wire/model/consumer-group.ts'
import {
  allOf,
  byName,
  flag,
  integer,
  oneOf,
  optional,
  real,
  since,
  streamByName,
  text,
  timer,
} from '../../checkpoint/columns.ts'
import { ensure, present } from '../../checkpoint/format/errors.ts'
import { flatMap, map } from '../../checkpoint/snapshot-steps.ts'
import { progressColumns } from '../../checkpoint/streams/groups.ts'
import { type Sections, table } from '../../checkpoint/table.ts'
import { addKafkaGroup } from '../rules/group-lifecycle.ts'
import { GroupAssignment } from '../state/assignments.ts'
import type { Member } from '../state/groups.ts'
import { groupNamed, kafkaOf } from '../state/kafka.ts'

export const groupByName = byName('consumer group', (name, state) => groupNamed(state, name))

/** Longer member metadata or assignments are split over several rows. Before machine version 6, none is this long. */
const PART_CHARACTERS = 96 * 1024
/** What a row of `memberProtocols` holds: a protocol, or the next part of the last protocol's metadata or of the assignment. */
const PARTS = ['protocol', 'moreMetadata', 'moreAssignment'] as const

function* protocolRows({ number: member, protocols, assignment }: Member) {
  function* restOf(data: string, part: (typeof PARTS)[number]) {
    for (let at = PART_CHARACTERS; at < data.length; at += PART_CHARACTERS)
      yield { name: '', metadata: data.slice(at, at + PART_CHARACTERS), member, part }
  }
  for (const { name, metadata } of protocols) {
    yield { name, metadata: metadata.slice(0, PART_CHARACTERS), member, part: 'protocol' as const }
    yield* restOf(metadata, 'moreMetadata')
  }
  yield* restOf(assignment, 'moreAssignment')
}

export const kafkaGroupSections = {
  consumerGroups: table({
    columns: {
      ...allOf(['name', 'creator', 'protocolType', 'protocol', 'leader'], text),
      ...allOf(['generation', 'deadlineMs', 'usedMs', 'retentionMs'], real),
      state: oneOf(consumerGroupStates, 'state of a consumer group'),
      timer,
      disruptedMs: real,
      assignmentEpoch: since(6, optional(real, -1), undefined),
    },
    rows: ({ state }) => {
      const { byName, disruptedMs } = kafkaOf(state).consumerGroups
      return map(byName.values(), (group) => ({ ...group, disruptedMs, assignmentEpoch: group.assignment?.epoch }))
    },
    restore({ name, creator, timer, disruptedMs, assignmentEpoch, ...fields }, { state }) {
      ensure(!kafkaOf(state).consumerGroups.byName.has(name), 'a consumer group is there twice')
      const group = Object.assign(addKafkaGroup(state, name, creator), fields)
      if (assignmentEpoch !== undefined)
        group.assignment = Object.assign(new GroupAssignment(), { epoch: assignmentEpoch })
      state.timers.set(group.timer, timer)
      kafkaOf(state).consumerGroups.disruptedMs = disruptedMs
    },
  }),
  consumerGroupMembers: table({
    columns: {
      group: groupByName,
      id: text,
      instance: optional(text, ''),
      ...allOf(['client', 'host', 'assignment'], text),
      ...allOf(['number', 'sessionTimeoutMs', 'rebalanceTimeoutMs'], integer),
      heardMs: real,
      ...allOf(['isJoining', 'mustSync', 'isPending'], flag),
      user: since(6, text, ''),
    },
    rows: ({ state }) =>
      flatMap(kafkaOf(state).consumerGroups.byName.values(), (group) =>
        map(group.everyone(), (member) => {
          const assignment = member.assignment.slice(0, PART_CHARACTERS)
          return { ...member, assignment, group, isPending: group.pending.has(member.id) }
        }),
      ),
    restore({ group, isPending, ...member }, { state }) {
      const { consumerGroups } = kafkaOf(state)
      const isKnown =
        consumerGroups.members.has(member.number) || group.members.has(member.id) || group.pending.has(member.id)
      ensure(!isKnown, 'a member of a consumer group is there twice')
      consumerGroups.addMember(group, { ...member, protocols: [], membership: undefined }, isPending)
    },
  }),
  memberProtocols: table({
    columns: {
      name: text,
      metadata: text,
      member: integer,
      part: since(6, oneOf(PARTS, 'part of a member'), 'protocol'),
    },
    rows: ({ state }) =>
      flatMap(kafkaOf(state).consumerGroups.byName.values(), (group) => flatMap(group.everyone(), protocolRows)),
    restore({ member: number, part, name, metadata }, { state }) {
      const { consumerGroups } = kafkaOf(state)
      const member = present(consumerGroups.members.get(number), 'member of a consumer group')
      const { protocols } = member
      if (part === 'protocol') return consumerGroups.setProtocols(member, [...protocols, { name, metadata }])
      if (part === 'moreAssignment') return consumerGroups.assign(member, member.assignment + metadata)
      const last = present(protocols.at(-1), 'protocol of a member')
      consumerGroups.setProtocols(member, protocols.with(-1, { ...last, metadata: last.metadata + metadata }))
    },
  }),
  committedOffsets: table({
    columns: {
      group: groupByName,
      stream: streamByName,
      metadata: text,
      partition: integer,
      offset: real,
      ...progressColumns,
    },
    rows: ({ state }) =>
      flatMap(kafkaOf(state).consumerGroups.byName.values(), (group) =>
        flatMap(group.offsets, ([name, partitions]) =>
          map(partitions, ([partition, { offset, metadata, progress }]) => {
            return { group, stream: { name }, metadata, partition, offset, ...progress }
          }),
        ),
      ),
    restore({ group, stream, metadata, partition, offset, ...progress }, { state }) {
      present(stream.partitions[partition], 'partition')
      kafkaOf(state).consumerGroups.setOffset(group, { stream: stream.name, partition, offset, metadata }, progress)
    },
  }),
} satisfies Sections
