/** Kafka's consumer groups in a checkpoint. Each protocol of a member has its own row, which bounds the size of rows. */
import { consumerGroupStates } from '../../../../wire/model/consumer-group.ts'
import { flatMap, map } from '../../checkpoint/capture-steps.ts'
import {
  allOf,
  byName,
  flag,
  integer,
  oneOf,
  optional,
  real,
  streamByName,
  text,
  timer,
} from '../../checkpoint/columns.ts'
import { ensure, present } from '../../checkpoint/format.ts'
import { progressColumns } from '../../checkpoint/streams/groups.ts'
import { type Sections, table } from '../../checkpoint/table.ts'
import { addKafkaGroup } from '../rules/group-lifecycle.ts'
import { groupNamed, kafkaOf } from '../state/kafka.ts'

const groupByName = byName('consumer group', (name, state) => groupNamed(state, name))

export const kafkaGroupSections = {
  consumerGroups: table({
    columns: {
      ...allOf(['name', 'creator', 'protocolType', 'protocol', 'leader'], text),
      ...allOf(['generation', 'deadlineMs', 'usedMs', 'retentionMs'], real),
      state: oneOf(consumerGroupStates, 'state of a consumer group'),
      timer,
      disruptedMs: real,
    },
    rows: ({ state }) => {
      const { byName, disruptedMs } = kafkaOf(state).consumerGroups
      return map(byName.values(), (group) => ({ ...group, disruptedMs }))
    },
    restore({ name, creator, timer, disruptedMs, ...fields }, { state }) {
      ensure(!kafkaOf(state).consumerGroups.byName.has(name), 'a consumer group is there twice')
      const group = Object.assign(addKafkaGroup(state, name, creator), fields)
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
    },
    rows: ({ state }) =>
      flatMap(kafkaOf(state).consumerGroups.byName.values(), (group) =>
        map(group.everyone(), (member) => ({ ...member, group, isPending: group.pending.has(member.id) })),
      ),
    restore({ group, isPending, ...member }, { state }) {
      const { consumerGroups } = kafkaOf(state)
      const isKnown =
        consumerGroups.members.has(member.number) || group.members.has(member.id) || group.pending.has(member.id)
      ensure(!isKnown, 'a member of a consumer group is there twice')
      consumerGroups.addMember(group, { ...member, protocols: [] }, isPending)
    },
  }),
  memberProtocols: table({
    columns: { name: text, metadata: text, member: integer },
    rows: ({ state }) =>
      flatMap(kafkaOf(state).consumerGroups.byName.values(), (group) =>
        flatMap(group.everyone(), ({ number, protocols }) =>
          protocols.map((protocol) => ({ ...protocol, member: number })),
        ),
      ),
    restore({ member: number, ...protocol }, { state }) {
      const { consumerGroups } = kafkaOf(state)
      const member = present(consumerGroups.members.get(number), 'member of a consumer group')
      consumerGroups.setProtocols(member, [...member.protocols, protocol])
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
