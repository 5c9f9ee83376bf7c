/** Kafka's consumer groups in a checkpoint. Each protocol of a member has its own row, which bounds the size of rows. */
import { consumerGroupStates } from '../../../../wire/model/consumer-group.ts'
import { addKafkaGroup } from '../../kafka/rules/group-lifecycle.ts'
import { NO_PROGRESS } from '../../stream/group-progress.ts'
import { flatMap, map } from '../capture-steps.ts'
import { allOf, byName, flag, integer, oneOf, optional, real, since, streamByName, text, timer } from '../columns.ts'
import { ensure, present } from '../format.ts'
import { type Sections, table } from '../table.ts'

const groupByName = byName('consumer group', (name, { consumerGroups }) => consumerGroups.byName.get(name))

/** The columns of a `GroupProgress`. A committed offset and a Redis group end with them. */
export const progressColumns = {
  read: since(6, real, NO_PROGRESS.read),
  missed: since(6, real, NO_PROGRESS.missed),
  countedTo: since(6, integer, NO_PROGRESS.countedTo),
}

export const kafkaGroupSections = {
  consumerGroups: table({
    columns: {
      ...allOf(['name', 'creator', 'protocolType', 'protocol', 'leader'], text),
      ...allOf(['generation', 'deadlineMs', 'usedMs', 'retentionMs'], real),
      state: oneOf(consumerGroupStates, 'state of a consumer group'),
      timer,
      disruptedMs: real,
    },
    rows: ({ state: { consumerGroups } }) =>
      map(consumerGroups.byName.values(), (group) => ({ ...group, disruptedMs: consumerGroups.disruptedMs })),
    restore({ name, creator, timer, disruptedMs, ...fields }, { state }) {
      ensure(!state.consumerGroups.byName.has(name), 'a consumer group is there twice')
      const group = Object.assign(addKafkaGroup(state, name, creator), fields)
      state.timers.set(group.timer, timer)
      state.consumerGroups.disruptedMs = disruptedMs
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
      flatMap(state.consumerGroups.byName.values(), (group) =>
        map(group.everyone(), (member) => ({ ...member, group, isPending: group.pending.has(member.id) })),
      ),
    restore({ group, isPending, ...member }, { state: { consumerGroups } }) {
      const isKnown =
        consumerGroups.members.has(member.number) || group.members.has(member.id) || group.pending.has(member.id)
      ensure(!isKnown, 'a member of a consumer group is there twice')
      consumerGroups.addMember(group, { ...member, protocols: [] }, isPending)
    },
  }),
  memberProtocols: table({
    columns: { name: text, metadata: text, member: integer },
    rows: ({ state }) =>
      flatMap(state.consumerGroups.byName.values(), (group) =>
        flatMap(group.everyone(), ({ number, protocols }) =>
          protocols.map((protocol) => ({ ...protocol, member: number })),
        ),
      ),
    restore({ member: number, ...protocol }, { state: { consumerGroups } }) {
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
      flatMap(state.consumerGroups.byName.values(), (group) =>
        flatMap(group.offsets, ([name, partitions]) =>
          map(partitions, ([partition, { offset, metadata, progress }]) => {
            return { group, stream: { name }, metadata, partition, offset, ...progress }
          }),
        ),
      ),
    restore({ group, stream, metadata, partition, offset, ...progress }, { state }) {
      present(stream.partitions[partition], 'partition')
      state.consumerGroups.setOffset(group, { stream: stream.name, partition, offset, metadata }, progress)
    },
  }),
} satisfies Sections
