/**
 * Decides which streams may get stored batches (ADR 43). The state machine cannot see the keys and sizes of the records
 * inside a stored batch. So such a batch must not reach a queue or stream that needs those keys or sizes.
 */
import type { Route, State, Stream } from '../state/state.ts'

const PAUSE_MS = 10_000

/**
 * Whether a Kafka batch for this stream may be a stored batch. `routed` is the route of the stream's topic. The stream
 * must be the only recipient, and must not track keys. It must have no groups either, since their queues order messages
 * by key.
 */
export function acceptsStoredBatches({ rules, timeMs }: State, stream: Stream, routed: Route): boolean {
  const isOnlyRecipient = routed.queues.length === 0 && (routed.streams ?? []).every((each) => each === stream)
  const needsKeys = stream.compacted !== undefined || stream.keys !== undefined || stream.groups.size > 0
  return rules.hasStoredBatches && isOnlyRecipient && !needsKeys && timeMs >= stream.refusesStoredUntilMs
}

/**
 * Makes the stream refuse stored batches for a while. Call it after refusing one. The Kafka adapter resends the refused
 * records, and later batches that are already in flight must not overtake these records.
 */
export function pauseStoredBatches({ timeMs }: State, stream: Stream): void {
  stream.refusesStoredUntilMs = timeMs + PAUSE_MS
}
