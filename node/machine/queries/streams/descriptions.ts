/** Describes streams for AMQP clients, for RabbitMQ's management API, and for exported definitions. */
import type { DefinedStream } from '../../../../wire/frames/queries.ts'
import { limits } from '../../../../wire/limits.ts'
import { messageCount, type StreamCounts } from '../../../../wire/model/stream.ts'
import type { State, Stream } from '../../state/state.ts'
import { boundTo } from '../exchanges.ts'
import { limitsOf, partitionStatsOf, policyFieldOf } from './streams.ts'

export function streamCountsOf(stream: Stream): StreamCounts {
  const { name, retention, amqp, partitions, delayed } = stream
  return {
    name,
    retention: limitsOf(retention),
    ...(amqp && { amqp }),
    ...policyFieldOf(stream),
    messages: messageCount(partitionStatsOf(stream)),
    appended: partitions.reduce((sum, { next }) => sum + next, 0),
    delayed,
  }
}

export function definedStreams(state: State): DefinedStream[] {
  return [...state.streams.keys()].sort().map((name) => {
    const stream = state.streams.get(name)!
    const { retention, amqp } = stream
    const sources = boundTo(state, stream)
    return {
      stream: name,
      // Export a store's limits only if it has reserved that capacity, because importing limits reserves them.
      retention: stream.usage.reservesBytes ? limitsOf(retention) : 'latest',
      partitions: stream.partitions.length,
      bindings: [...stream.bindings.keys()].sort(),
      ...(stream.segmentBytes < limits.segmentBytesMax && { segmentBytes: stream.segmentBytes }),
      ...(stream.maxKeys > 0 && stream.usage.reservesKeys && { maxKeys: stream.maxKeys }),
      ...(stream.keys !== undefined && !stream.usage.reservesKeys && { keys: true }),
      ...(stream.kind === 'store' && stream.usage.reservesBytes && { maxBytes: stream.maxBytes }),
      ...(stream.kind === 'compacted' && { compacted: true }),
      ...(stream.offload && { offload: true }),
      ...(stream.config !== '' && { config: stream.config }),
      ...(sources.length > 0 && { boundTo: sources }),
      // Sort the arguments, because a node that was restored from a checkpoint has them in a different order.
      ...(amqp && { amqp: Object.fromEntries(Object.entries(amqp).sort(([a], [b]) => (a < b ? -1 : 1))) }),
    }
  })
}
