/** Commands that describe streams, their groups and their pending entries. */
import { ID_MAX, idText } from '../../../../wire/redis/entry-id.ts'
import type { ConsumerRow, GroupRow, Results } from '../../../../wire/redis/results.ts'
import { type Args, integer, rangeEnd, word } from '../../../keyspace/base/arguments.ts'
import { succeeded, syntaxError } from '../../../keyspace/base/errors.ts'
import { bytesOfName, labelOf } from '../../../keyspace/base/names.ts'
import { mapOf, NO_ARRAY, type Reply } from '../../../keyspace/base/replies.ts'
import type { Answer, Commands, Plan } from '../command.ts'
import { missing, noGroup } from './groups.ts'
import { planRange, replyOfEntry } from './stream-reads.ts'
import { subcommands } from './subcommands.ts'

/** Decodes the names of groups or consumers, and sorts them by the bytes of their names, as Redis does. */
function sorted<Row extends { readonly name: string }>(rows: readonly Row[]): (Omit<Row, 'name'> & { name: Buffer })[] {
  return rows.map((row) => ({ ...row, name: bytesOfName(row.name) })).sort((a, b) => a.name.compare(b.name))
}

function timeOf(idleMs: number): number {
  return Math.round(Date.now() - idleMs)
}

function pending(plan: Plan, args: Args): Answer {
  const [name, group, errors] = [plan.name(args[1]), labelOf(args[2]!), missing(args[1], args[2])]
  if (args.length === 3) {
    const result = plan.add({ type: 'inspect', name, group, depth: 2 })
    return () => {
      const { pending, firstPending, lastPending, consumers } = succeeded(result(), errors).groups[0]!
      if (pending === 0) return [0, null, null, NO_ARRAY]
      const counts = sorted(consumers.filter((each) => each.pending > 0)).map((each) => [
        each.name,
        String(each.pending),
      ])
      return [pending, idText(firstPending!), idText(lastPending!), counts]
    }
  }
  const at = word(args[3]) === 'IDLE' ? 5 : 3
  if (args.length < at + 3 || args.length > at + 4) throw syntaxError
  const [minIdleMs, max] = [at === 5 ? Math.max(0, integer(args[4])) : 0, Math.max(0, integer(args[at + 2]))]
  const [from, to] = [idText(rangeEnd(args[at]!, 'start')), idText(rangeEnd(args[at + 1]!, 'end'))]
  const consumer = args[at + 3] && labelOf(args[at + 3]!)
  const result = plan.add({ type: 'listPending', name, group, from, to, max, minIdleMs, consumer })
  return () =>
    succeeded(result(), errors).entries.map(({ id, consumer, idleMs, deliveries }) => [
      idText(id),
      bytesOfName(consumer),
      Math.round(idleMs),
      deliveries,
    ])
}

/**
 * Returns the general fields of XINFO STREAM. Clients also expect the fields about Redis's radix tree, which are 0.
 *
 * The reported last id is the higher of `lastEntryId` and the state machine's `lastId`. `lastId` can be too low,
 * because it ignores sealed messages that Kafka transactions wrote before machine version 6.
 */
function streamFields(
  { length, lastId, maxDeletedId, added }: Results['inspect'],
  firstId = 0n,
  lastEntryId = 0n,
): Record<string, Reply> {
  return {
    length,
    'radix-tree-keys': 0,
    'radix-tree-nodes': 0,
    'last-generated-id': idText(lastId > lastEntryId ? lastId : lastEntryId),
    'max-deleted-entry-id': idText(maxDeletedId),
    'entries-added': added,
    'recorded-first-entry-id': idText(firstId),
  }
}

function progressFields({ lastId, read, lag }: Omit<GroupRow, 'name'>): Record<string, Reply> {
  return { 'last-delivered-id': idText(lastId), 'entries-read': read || null, lag: lag ?? null }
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
      ...streamFields(info, first?.id, last?.id),
      groups: info.groupCount,
      'first-entry': first === undefined ? null : replyOfEntry(first),
      'last-entry': last === undefined ? null : replyOfEntry(last),
    })
  }
}

function fullStream(plan: Plan, args: Args): Answer {
  const hasCount = args.length === 6 && word(args[4]) === 'COUNT'
  if (word(args[3]) !== 'FULL' || (args.length > 4 && !hasCount)) throw syntaxError
  const given = hasCount ? integer(args[5]) : -1
  const count = given < 0 ? 10 : given || Number.MAX_SAFE_INTEGER
  const name = plan.name(args[2])
  const result = plan.add({ type: 'inspect', name, depth: 2, max: count })
  const read = planRange(plan, name, { from: 0n, to: ID_MAX, count })
  const readLast = planRange(plan, name, { from: 0n, to: ID_MAX, count: 1, isReversed: true })
  const consumerOf = ({ name, idleMs, inactiveMs, pending, entries }: Omit<ConsumerRow, 'name'> & { name: Buffer }) =>
    mapOf({
      name,
      'seen-time': timeOf(idleMs),
      'active-time': inactiveMs === undefined ? -1 : timeOf(inactiveMs),
      'pel-count': pending,
      pending: entries.map((each) => [idText(each.id), timeOf(each.idleMs), each.deliveries]),
    })
  return async () => {
    const info = succeeded(result())
    const { entries } = await read()
    const [last] = (await readLast()).entries
    const groups = sorted(info.groups).map((group) =>
      mapOf({
        name: group.name,
        ...progressFields(group),
        'pel-count': group.pending,
        pending: group.entries.map((each) => [
          idText(each.id),
          bytesOfName(each.consumer),
          timeOf(each.idleMs),
          each.deliveries,
        ]),
        consumers: sorted(group.consumers).map(consumerOf),
      }),
    )
    return mapOf({ ...streamFields(info, entries[0]?.id, last?.id), entries: entries.map(replyOfEntry), groups })
  }
}

function groups(plan: Plan, args: Args): Answer {
  const result = plan.add({ type: 'inspect', name: plan.name(args[2]), depth: 1 })
  return () =>
    sorted(succeeded(result()).groups).map((group) =>
      mapOf({ name: group.name, consumers: group.consumerCount, pending: group.pending, ...progressFields(group) }),
    )
}

function consumers(plan: Plan, args: Args): Answer {
  const result = plan.add({ type: 'inspect', name: plan.name(args[2]), group: labelOf(args[3]!), depth: 2 })
  return () =>
    sorted(succeeded(result(), { noGroup: noGroup(args) }).groups[0]!.consumers).map(
      ({ name, pending, idleMs, inactiveMs }) =>
        mapOf({ name, pending, idle: Math.round(idleMs), inactive: Math.round(inactiveMs ?? -1) }),
    )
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
