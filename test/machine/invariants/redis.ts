/** The invariants of the keyspace, for ../invariants.ts. */

import { RedisGroupTotals } from '../../../node/machine/redis/state/group.ts'
import { existingKeyState } from '../../../node/machine/redis/state/key-state.ts'
import { groupsOf, groupTotalsOf } from '../../../node/machine/redis/state/redis.ts'
import type { State } from '../../../node/machine/state/state.ts'
import { directoryViolations } from './directory.ts'

export function* keyspaceViolations(state: State): Iterable<string> {
  const { streams, queues, blockedPops, sessions } = state
  for (const object of [...queues.values(), ...streams.values()]) {
    const [{ name }, asKey] = [object, existingKeyState(object)]
    if (asKey?.sharesName && asKey.expiry.slot >= 0) yield `the TTL of '${name}', whose key is a value`
  }
  yield* directoryViolations(state)
  let blockedNames = 0
  for (const [session, { names, timeout }] of blockedPops.bySession) {
    blockedNames += names.size
    if (!sessions.has(session) || timeout.slot < 0) yield `the blocked pop of session ${session}`
  }
  if (blockedNames !== blockedPops.names) yield 'the count of the names of blocked pops'
  const totals = new RedisGroupTotals()
  for (const stream of streams.values()) {
    const { name, partitions } = stream
    const { first, next, deleted } = partitions[0]!
    const spans = deleted?.spans ?? []
    const isApart = spans.every(([from, end], i) => from > (spans[i - 1]?.[1] ?? first) && from < end && end <= next)
    if (!isApart || (deleted?.count ?? 0) !== (deleted?.countBelow(next) ?? 0))
      yield `the deleted messages of '${name}'`
    for (const group of groupsOf(stream).values()) {
      totals.count(group, 1)
      const entries = group.pending.toArray()
      const held = [...group.consumers.values()].reduce((sum, { pending }) => sum + pending.size, 0)
      const isRight = entries.every((entry, i) => {
        const { id, consumer } = entry
        return id > (entries[i - 1]?.id ?? -1n) && group.consumers.get(consumer.name)?.pending.get(id) === entry
      })
      if (!isRight || held !== entries.length || (group.offset ?? 0) > next)
        yield `the group '${group.name}' of '${name}'`
    }
  }
  if (JSON.stringify(totals) !== JSON.stringify(groupTotalsOf(state))) yield 'the totals of reader groups'
  for (const { name, isTransient, pushedAt } of queues.values())
    if (isTransient && !pushedAt) yield `the list '${name}'`
}
