/** The lag of Kafka groups and of Redis groups. */

import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import { protocolLags } from '../protocols.ts'
import type { State } from '../state/state.ts'

/** The most streams whose lag is computed in one step, since a group may read thousands of streams. */
const PART_STREAMS = 500
/** Separates the group from the stream in a cursor. No name has this character. */
const SEPARATOR = '\0'

/** Returns the pagination cursor with which `consumerGroupStats` continues after this row. */
export function consumerGroupCursor({ group, stream }: ConsumerGroupStats): string {
  return group + SEPARATOR + stream
}

/**
 * Yields the lag statistics of the Kafka and Redis groups in batches, sorted by name. There is one row for each stream
 * of a group, or just for the stream `only`. The listing starts after `after`, which is a cursor or a group's name. The
 * state may change between two batches.
 */
export function* consumerGroupStats(state: State, after = '', only?: string): Generator<ConsumerGroupStats[]> {
  const protocols = protocolLags.map((lagsOf) => lagsOf(state))
  const names = new Set(protocols.flatMap(({ groups }) => [...groups]))
  const [afterGroup = '', afterStream] = after.split(SEPARATOR)
  for (const name of [...names].filter((each) => each >= afterGroup).sort()) {
    const last = name === afterGroup ? afterStream : ''
    if (last === undefined) continue
    const read = protocols.map((lags) => new Set(lags.streamsOf(name)))
    const all = only === undefined ? new Set(read.flatMap((each) => [...each])) : [only]
    const streams = [...all].filter((stream) => stream > last).sort()
    // Yield an empty list for a group without streams, so that the caller can pause after every group.
    for (let i = 0; i === 0 || i < streams.length; i += PART_STREAMS) {
      yield streams.slice(i, i + PART_STREAMS).flatMap((stream) => {
        const rows = protocols.flatMap((lags, at) => (read[at]!.has(stream) && lags.statsOf(name, stream)) || [])
        return rows.length === 0 ? [] : rows.reduce(merged)
      })
    }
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
