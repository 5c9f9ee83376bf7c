/** The public interface of the state machine. Other folders import only this file. */
export { refusePublishFrame } from '../../wire/frames/refused-publish.ts'
export type { DeadLetterRecord } from './backlog/message-metadata.ts'
export { byOrder } from './backlog/order-key.ts'
export { CLAIM_PREFIX, type Claim, claimNameOf, isOwnClaim, parseClaim } from './base/claim.ts'
export { DEAD_LETTER_COPIES_MAX, DEAD_LETTER_RECORDS_MAX, NODES_MAX } from './base/constants.ts'
export { IndexSet } from './base/index-set.ts'
export { MESSAGE_OVERHEAD_BYTES } from './base/message-usage.ts'
export { holdsRange, normalizeRanges, type Range, type Ranges } from './base/ranges.ts'
export {
  DECODED_SIZE_BYTES,
  decodedBytesOf,
  folderPathOf,
  ID_BYTES,
  isFaulty,
  isLossAccepted,
  isOffloaded,
  isPlaceholder,
  isSegmentName,
  MESSAGE_HEADER_BYTES,
  type OffloadedSegment,
  PAGE_BYTES,
  PAGE_HEADER_BYTES,
  PREVIOUS_BYTES,
  pagesFor,
  RECORD_HEADER_BYTES,
  type StreamSegment,
  segmentNameIn,
} from './base/segment.ts'
export type { MachineCheckpoint } from './checkpoint/checkpoint.ts'
export { CheckpointFormatError } from './checkpoint/format/errors.ts'
export { CheckpointReader, type RestoredState } from './checkpoint/reader.ts'
export type { DryRun } from './dry-run.ts'
export { encodeBackfillFrame } from './entry/backfill-frame.ts'
export {
  type CleanerStep,
  GAP_LENGTHS_MAX,
  MIGRATED_ROWS_MAX,
  REWRITE_SOURCES_MAX,
  type RewrittenSize,
  type RowDetails,
  USAGE_SPANS_MAX,
} from './entry/cleaner-command.ts'
export { compactEntry } from './entry/compact-entry.ts'
export {
  encodeEntry,
  entryIndexOf,
  entryTimeMs,
  entryWallMs,
  messagePosition,
  positionFrame,
  positionMessage,
  REPORTS_AT,
  TRANSACTION_ERRORS_AT,
} from './entry/entry.ts'
export { StoredFrame } from './entry/entry-reader.ts'
export { encodeFireFrame } from './entry/fire-frame.ts'
export { lastOfTrailer } from './entry/leader-frame.ts'
export { LiveMessages } from './entry/live-messages.ts'
export type { Boot, NodeCommand } from './entry/node-command.ts'
export { COMMAND_KEYS_MAX, encodeNodeCommand } from './entry/node-command.ts'
export { Machine } from './machine.ts'
export type { CopyPlan } from './queries/dead-letter-copies.ts'
export type { ExchangeMessage } from './queries/explain-route.ts'
export type { GroupView, Positions } from './queries/group-view.ts'
export type { BackfillPlan, ScanPlan } from './queries/groups.ts'
export type { InFlightMessage } from './queries/in-flight.ts'
export type { JobDelivery, QueueJobs, StoredJob } from './queries/jobs.ts'
export type { ListCursor } from './queries/list.ts'
export type { PartitionView } from './queries/partitions.ts'
export type { DeadLetterFilter, PeekedMessages } from './queries/peek.ts'
export type { QueueView } from './queries/queue-view.ts'
export type { QueuedCopy, UnreadCopy, UnreadView } from './queries/queued-messages.ts'
export type { MessageCopy } from './queries/search/find.ts'
export type { QueueStats, SessionInfo } from './queries/stats.ts'
export type { CleaningView } from './queries/streams/cleaning.ts'
export type { StoreView } from './queries/streams/keys.ts'
export type { PlannedRange, ReadPlan, SealedRange } from './queries/streams/streams.ts'
export type { Attachment, Effect, Rewrite, Seal } from './state/effect.ts'
export type {
  DeliveryEnd,
  Departure,
  RecordedActor,
  RecordedRange,
  RecordedRecipients,
  Recorder,
} from './state/objects/recorder.ts'
export type { Totals } from './state/objects/totals.ts'
export { type JobId, jobKey } from './state/results.ts'
export { destinationOf, isHalted, type Schedule } from './state/schedules.ts'
export type { Consumer, Listener, Queue, Stream } from './state/state.ts'
export type { BucketIdentity } from './stream/bucket.ts'
export type { CompactedRow } from './stream/compacted.ts'
export { matchesAny } from './stream/cursor.ts'
export type { Envelope } from './stream/envelope.ts'
export { envelopeDestination, envelopeOf, idAt, recordBytesOf } from './stream/envelope.ts'
export { isInSpans, spanAround } from './stream/spans.ts'
export { isMarker, type StreamRange, type TimeField } from './stream/tail.ts'
export type { StreamGroupsView, StreamsView } from './views/streams.ts'
