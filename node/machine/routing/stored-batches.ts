/**
 * Decides which streams may get stored batches (ADR 43). The state machine cannot see the keys and sizes of the records
 * in such a batch, so nothing that depends on them may receive one.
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
 * Call it when a stored batch is refused. The batches that are in flight behind it are then refused too, even if the
 * cause has gone. Otherwise they would overtake its records, which the adapter sends again.
 */
export function pauseStoredBatches({ timeMs }: State, stream: Stream): void {
  stream.refusesStoredUntilMs = timeMs + PAUSE_MS
}
