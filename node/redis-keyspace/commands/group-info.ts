/** XPENDING and the parts of XINFO that describe the consumer groups of resident streams. */

import type { GroupRow, PendingRow } from '../../../wire/redis/results.ts'
import { COMMAND_UNITS_MAX, ELEMENT_UNITS, STEP_UNITS } from '../base/meter.ts'
import type { Reply } from '../base/replies.ts'
import type { Keyspace } from '../keyspace.ts'
import type { PendingEntry, StreamGroup } from '../values/stream-group.ts'
import type { StreamValue } from '../values/value.ts'
import { xpendingOptions } from './group-options.ts'
import { GroupReplies, noGroup } from './group-replies.ts'
import { findGroup } from './groups.ts'
import type { Strings } from './rows.ts'

/** XPENDING visits this many pending entries at a time, since its filter may pass over any number of them. */
const PAGE_ENTRIES = 256
/** The cost of describing a group or a consumer. */
const ROW_UNITS = 5 * ELEMENT_UNITS
/** Consumers cannot be listed in pages, so a group with the most that are allowed fits into every budget. */
const GROUP_UNITS_MAX = COMMAND_UNITS_MAX / 4

const replies = new GroupReplies((name) => name)

function pendingRow({ meter, machineMs }: Keyspace, entry: PendingEntry): PendingRow {
  meter.charge(ELEMENT_UNITS)
  const { id, consumer, deliveredMs, deliveries } = entry
  return { id, consumer, idleMs: machineMs - deliveredMs, deliveries }
}

/** Without `listed` the row has no consumers. Otherwise the group and each consumer list so many pending entries. */
function groupRow(keyspace: Keyspace, stream: StreamValue, group: StreamGroup, listed?: number): GroupRow {
  const { meter, machineMs } = keyspace
  meter.charge(Math.min(ROW_UNITS * (1 + (listed === undefined ? 0 : group.consumerCount)), GROUP_UNITS_MAX))
  const entriesOf = (consumer?: string) =>
    listed ? group.pendingFrom(0n, listed, consumer).map((entry) => pendingRow(keyspace, entry)) : []
  const lag = stream.countAfter(group.lastId)
  return {
    name: group.name,
    lastId: group.lastId,
    read: group.entriesRead ?? (group.lastId > stream.lastId ? undefined : stream.added - lag),
    lag,
    pending: group.pendingCount,
    firstPending: group.firstPendingId,
    lastPending: group.lastPendingId,
    consumerCount: group.consumerCount,
    consumers: group.consumers(listed === undefined ? 0 : Infinity).map(({ name, seenMs, activeMs }) => ({
      name,
      pending: group.pendingCountOf(name),
      idleMs: machineMs - seenMs,
      inactiveMs: Number.isFinite(activeMs) ? machineMs - activeMs : undefined,
      entries: entriesOf(name),
    })),
    entries: entriesOf(),
  }
}

export function xpending(keyspace: Keyspace, args: Strings): Reply {
  const options = args.length === 3 ? undefined : xpendingOptions(args)
  const { stream, group } = findGroup(keyspace, args[1]!, args[2]!)
  if (options === undefined) return replies.pendingSummary(groupRow(keyspace, stream, group, 0))
  const { to, max, minIdleMs, consumer } = options
  const rows: PendingRow[] = []
  for (let { from } = options; from <= to && rows.length < max;) {
    const page = group.pendingFrom(from, minIdleMs > 0 ? PAGE_ENTRIES : Math.min(max, PAGE_ENTRIES), consumer)
    keyspace.meter.charge(ELEMENT_UNITS + STEP_UNITS * page.length)
    if (page.length === 0) break
    for (const entry of page) {
      if (entry.id <= to && rows.length < max && keyspace.machineMs - entry.deliveredMs >= minIdleMs)
        rows.push(pendingRow(keyspace, entry))
    }
    from = page.at(-1)!.id + 1n
  }
  return replies.pendingEntries(rows)
}

export function describeGroups(keyspace: Keyspace, stream: StreamValue): Reply {
  return replies.groups(stream.groups.all().map((group) => groupRow(keyspace, stream, group)))
}

export function describeGroupsInFull(keyspace: Keyspace, stream: StreamValue, listed: number): Reply {
  const rows = stream.groups.all().map((group) => groupRow(keyspace, stream, group, listed))
  return replies.fullGroups(rows, keyspace.nowMs)
}

export function describeConsumers(keyspace: Keyspace, stream: StreamValue, args: Strings): Reply {
  const group = stream.groups.get(args[3]!)
  if (group === undefined) throw noGroup(args)
  return replies.consumers(groupRow(keyspace, stream, group, 0))
}
