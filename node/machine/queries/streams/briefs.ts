/** Streams as AMQP clients and the management API see them, and as definitions list them. */
import type { DefinedStream } from '../../../../wire/frames/session.ts'
import { limits } from '../../../../wire/limits.ts'
import { messageCount, type StreamBrief } from '../../../../wire/model/stream.ts'
import type { State, Stream } from '../../state/state.ts'
import { boundTo } from '../exchanges.ts'
import { limitsOf, partitionStatsOf } from './streams.ts'

export function streamBriefOf(stream: Stream): StreamBrief {
  const { name, retention, amqp, partitions, delayed } = stream
  return {
    name,
    retention: limitsOf(retention),
    ...(amqp && { amqp }),
    messages: messageCount(partitionStatsOf(stream)),
    appended: partitions.reduce((sum, { next }) => sum + next, 0),
    delayed,
  }
}

/** Sorted by name. */
export function definedStreams(state: State): DefinedStream[] {
  return [...state.streams.keys()].sort().map((name) => {
    const stream = state.streams.get(name)!
    const { retention, amqp } = streamBriefOf(stream)
    const sources = boundTo(state, stream)
    return {
      stream: name,
      retention,
      partitions: stream.partitions.length,
      bindings: [...stream.bindings].sort(),
      ...(stream.segmentBytes < limits.segmentBytesMax && { segmentBytes: stream.segmentBytes }),
      ...(stream.maxKeys > 0 && { maxKeys: stream.maxKeys }),
      ...(stream.maxBytes > 0 && { maxBytes: stream.maxBytes }),
      ...(stream.isCompacted && { compacted: true }),
      ...(stream.config !== '' && { config: stream.config }),
      ...(sources.length > 0 && { boundTo: sources }),
      // A restored node has the arguments in another order.
      ...(amqp && { amqp: Object.fromEntries(Object.entries(amqp).sort(([a], [b]) => (a < b ? -1 : 1))) }),
    }
  })
}
