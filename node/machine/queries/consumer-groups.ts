/** The lag of Kafka groups and of Redis groups. */

import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import { protocolLags } from '../protocols.ts'
import type { State } from '../state/state.ts'

/**
 * Yields the lag statistics of each Kafka or Redis group whose name comes after `after`, in the order of names: one row
 * for each of its streams, or just for the stream `only`. Entries may be applied between two groups.
 */
export function* consumerGroupStats(state: State, after = '', only?: string): Generator<ConsumerGroupStats[]> {
  const protocols = protocolLags.map((lagsOf) => lagsOf(state))
  const names = new Set(protocols.flatMap(({ groups }) => [...groups]))
  for (const name of [...names].filter((each) => each > after).sort()) {
    const rows = new Map<string, ConsumerGroupStats>()
    for (const lags of protocols) {
      for (const stream of lags.streamsOf(name)) {
        if (stream !== (only ?? stream)) continue
        const [other, row] = [rows.get(stream), lags.statsOf(name, stream)]
        rows.set(stream, other === undefined ? row : merged(other, row))
      }
    }
    yield [...rows.keys()].sort().map((stream) => rows.get(stream)!)
  }
}

/**
 * Merges the statistics of a Kafka group and a Redis group that have the same name and stream into one row. The row has
 * the position of the group that is further behind.
 */
function merged(a: ConsumerGroupStats, b: ConsumerGroupStats): ConsumerGroupStats {
  const sum = (field: 'missed' | 'read' | 'unsettled') => (a[field] ?? 0) + (b[field] ?? 0)
  return { ...(b.lag > a.lag ? b : a), missed: sum('missed'), read: sum('read'), unsettled: sum('unsettled') }
}
