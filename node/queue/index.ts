/** The only door of the queue machine. */
export { refusePublishFrame } from '../../wire/refused-publish-frame.ts'
export type { MachineCheckpoint } from './checkpoint.ts'
export { CheckpointFormatError } from './checkpoint-format.ts'
export { CheckpointReader, type RestoredState } from './checkpoint-reader.ts'
export type { Boot, NodeCommand } from './command.ts'
export { encodeNodeCommand } from './command.ts'
export { cutEntry } from './cut-entry.ts'
export { DEAD_LETTERS } from './dead-letters.ts'
export type { Destinations, ExchangeMessage } from './destinations.ts'
export type { DryRun } from './dry-run.ts'
export type { Attachment, Effect } from './effect.ts'
export {
  encodeEntry,
  entryWallMs,
  messagePosition,
  mintedAt,
  positionFrame,
  positionMessage,
} from './entry.ts'
export { EntrySet } from './entry-set.ts'
export type { MessageCopy } from './find.ts'
export type { QueueGlance } from './glance.ts'
export type { Death } from './history.ts'
export type { Holding } from './in-flight.ts'
export { type Listener, Machine, type QueueStats, type SessionSummary } from './machine.ts'
export type { DeadLetterFilter, PeekedMessages } from './peek.ts'
export { References } from './references.ts'
export { rulesOf } from './rules.ts'
export { normalizeRuns, type Run } from './runs.ts'
export type { QueueFigures } from './stats.ts'
export { StoredFrame } from './stored-frame.ts'
