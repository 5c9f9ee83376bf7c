/** Streams as AMQP clients and the management API see them, and as definitions list them. */
import type { DefinedStream } from '../../../wire/frames/session.ts'
import type { StreamBrief } from '../../../wire/model/stream.ts'
import type { State, Stream } from '../state/state.ts'
import { boundTo } from './exchanges.ts'

export function streamBriefOf({ name, retention, amqp, partitions, delayed }: Stream): StreamBrief {
  return {
    name,
    retention: Object.fromEntries(Object.entries(retention).filter(([, limit]) => Number.isFinite(limit))),
    ...(amqp && { amqp }),
    messages: partitions.reduce((sum, { first, next }) => sum + next - first, 0),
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
      ...(sources.length > 0 && { boundTo: sources }),
      // A restored node has the arguments in another order.
      ...(amqp && { amqp: Object.fromEntries(Object.entries(amqp).sort(([a], [b]) => (a < b ? -1 : 1))) }),
    }
  })
}
