/** Commands that describe streams, their groups and their pending entries. */
import { ID_MAX, idText } from '../../../../wire/redis/entry-id.ts'
import type { GroupRow, Results } from '../../../../wire/redis/results.ts'
import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import { succeeded } from '../../../redis-keyspace/base/errors.ts'
import { bytesOfName, labelOf } from '../../../redis-keyspace/base/names.ts'
import { mapOf, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { fullInfoCount, xpendingOptions } from '../../../redis-keyspace/commands/group-options.ts'
import { GroupReplies, noGroup, streamFields } from '../../../redis-keyspace/commands/group-replies.ts'
import type { Answer, Commands, Plan } from '../command.ts'
import { missing } from './groups.ts'
import { planRange, replyOfEntry } from './stream-reads.ts'
import { subcommands } from './subcommands.ts'

const replies = new GroupReplies(bytesOfName)

function sorted<Row extends { readonly name: string }>(rows: readonly Row[]): Row[] {
  const keyed = rows.map((row) => ({ row, bytes: bytesOfName(row.name) }))
  return keyed.sort((a, b) => a.bytes.compare(b.bytes)).map(({ row }) => row)
}

/** Sorts the groups and their consumers by the bytes of their names, as Redis does. */
function groupsIn({ groups }: Results['inspect']): GroupRow[] {
  return sorted(groups).map((group) => ({ ...group, consumers: sorted(group.consumers) }))
}

function pending(plan: Plan, args: Args): Answer {
  const [name, group, errors] = [plan.name(args[1]), labelOf(args[2]!), missing(args[1], args[2])]
  if (args.length === 3) {
    const result = plan.add({ type: 'inspect', name, group, depth: 2 })
    return () => replies.pendingSummary(groupsIn(succeeded(result(), errors))[0]!)
  }
  const { from, to, consumer, ...options } = xpendingOptions(args)
  const range = { from: idText(from), to: idText(to), consumer: consumer && labelOf(consumer) }
  const result = plan.add({ type: 'listPending', name, group, ...range, ...options })
  return () => replies.pendingEntries(succeeded(result(), errors).entries)
}

/**
 * The reported last id is the higher of `lastEntryId` and the state machine's `lastId`. `lastId` can be too low,
 * because it ignores sealed messages that Kafka transactions wrote before machine version 6.
 */
function generalFields(info: Results['inspect'], firstId = 0n, lastEntryId = 0n): Record<string, Reply> {
  return streamFields(info.length, { ...info, lastId: info.lastId > lastEntryId ? info.lastId : lastEntryId }, firstId)
}

function stream(plan: Plan, args: Args): Answer {
  if (args.length > 3) return fullStream(plan, args)
  const name = plan.name(args[2])
  const result = plan.add({ type: 'inspect', name, depth: 0 })
  const ends = [false, true].map((isReversed) => planRange(plan, name, { from: 0n, to: ID_MAX, count: 1, isReversed }))
  return async () => {
    const info = succeeded(result())
    const [[first], [last]] = [(await ends[0]!()).entries, (await ends[1]!()).entries]
    return mapOf({
      ...generalFields(info, first?.id, last?.id),
      groups: info.groupCount,
      'first-entry': first === undefined ? null : replyOfEntry(first),
      'last-entry': last === undefined ? null : replyOfEntry(last),
    })
  }
}

function fullStream(plan: Plan, args: Args): Answer {
  const count = fullInfoCount(args)
  const name = plan.name(args[2])
  const result = plan.add({ type: 'inspect', name, depth: 2, max: count })
  const read = planRange(plan, name, { from: 0n, to: ID_MAX, count })
  const readLast = planRange(plan, name, { from: 0n, to: ID_MAX, count: 1, isReversed: true })
  return async () => {
    const info = succeeded(result())
    const { entries } = await read()
    const [last] = (await readLast()).entries
    const groups = replies.fullGroups(groupsIn(info), plan.connection.services.host.cluster.now())
    return mapOf({ ...generalFields(info, entries[0]?.id, last?.id), entries: entries.map(replyOfEntry), groups })
  }
}

function groups(plan: Plan, args: Args): Answer {
  const result = plan.add({ type: 'inspect', name: plan.name(args[2]), depth: 1 })
  return () => replies.groups(groupsIn(succeeded(result())))
}

function consumers(plan: Plan, args: Args): Answer {
  const result = plan.add({ type: 'inspect', name: plan.name(args[2]), group: labelOf(args[3]!), depth: 2 })
  return () => replies.consumers(groupsIn(succeeded(result(), { noGroup: noGroup(args) }))[0]!)
}

export const streamInfoCommands: Commands = {
  XPENDING: { arity: -3, keys: [1, 1], flags: ['readonly'], plan: pending },
  XINFO: {
    arity: -2,
    keys: [2, 2],
    flags: ['readonly'],
    plan: subcommands<Plan, Answer>({ STREAM: [-3, stream], GROUPS: [3, groups], CONSUMERS: [4, consumers] }),
  },
}
