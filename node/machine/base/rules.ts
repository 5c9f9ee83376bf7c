/**
 * The differences between machine versions, each with a name. Old logs replay by the rules of their time, so a changed
 * rule keeps both of its forms. Other files ask `state.rules`, and compare no version numbers. Commands, settings and
 * stored columns name their first version in their own tables.
 */
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'

/** The first machine version in which each rule holds. */
const firstVersions = {
  /** Messages may have attributes, and frames may be transactions. */
  hasAttributes: 4,
  /** A message may go to a queue or an exchange by name. */
  hasDestinations: 4,
  /** Failures are counted, and messages become dead letters. A delivery that no handler got is no attempt. */
  countsFailures: 4,
  /** A delivery remembers when it began. */
  storesDeliveryTimes: 4,
  /** Scheduled messages follow a clock that may go back. */
  hasClock: 4,
  /** Timers that are due together share the work of an entry. */
  sharesTimerWork: 4,
  hasUsers: 4,
  /** A message that exchanges pass on to `amq.topic` needs the right to publish for each of its routing keys. */
  checksArrivalTopics: 5,
  /** An operator who redirects dead letters needs the right to the queues that they come from. */
  protectsDeadLetterOrigins: 5,
  /** A user may purge its queues, redrive their dead letters and change its own password. */
  hasSelfService: 5,
  /** A user may have patterns that are denied in spite of its rights. */
  hasDeniedPatterns: 5,
  /** Queues and dedup ids count for the user who made them, and users may have quotas. */
  hasQuotas: 5,
  /** Deleting a queue frees the dedup ids of messages that were sent to it by name. */
  releasesDedupIds: 5,
  /** The audit log also has removed bindings and exchanges, refused settings, and every missing right. */
  auditsRemovals: 5,
  /** Consumers have options such as a priority and a channel, and a session may have more of them. */
  hasConsumerOptions: 4,
  /** A deletion may have conditions, and a session may take over the exclusive queue of a lost one. */
  hasQueueConditions: 4,
  /** Checkpoints have places of any order and of cut entries, and more totals. The state's hash is that of its checkpoint. */
  extendsCheckpoints: 4,
  /** A leading byte-order mark is part of a key or a `dedupId`. */
  keepsByteOrderMarks: 5,
  /** Timestamps go back when the wall clock is set back. */
  followsClockBack: 5,
  /** A session may end with its node's process. Its deliveries return at once when that process is gone. */
  knowsLocalSessions: 5,
  /** A time to live, and `expiresMs` of a queue, may be longer than a year. */
  allowsLongTtl: 5,
  /** A changed `ttlMs` also applies to the messages that are in the queue. No expired message is delivered or moved. */
  appliesTtlChanges: 5,
  /** A change by an operator touches only the queues that it matches, and a new queue follows all of its settings. */
  appliesSettingsByMatch: 5,
  /** Dead letters go in no circle, their copies are bounded, and so is their routing in one entry. */
  boundsDeadLetters: 5,
  /** A message remembers that it came from another queue, and a redrive retraces its way step by step. */
  tracksTransfers: 5,
  /** Moves and redrives stop at a full or deleted queue and say so. A move leaves the messages of busy keys. */
  movesByQueueRules: 5,
  /** While any queue has `maxBytes`, all queues note the sizes of their messages, which may come to that queue. */
  tracksSizesInAllQueues: 5,
  /** A message keeps a priority that equals the default of its queue when it goes to another queue. */
  keepsPriorities: 5,
  /** No queue keeps a copy of a refused message with a `dedupId`, since its publisher tries again. */
  keepsNoRefusedDedupCopy: 5,
  /** The `expiresMs` of a queue does not run while other queues need it for their dead letters. */
  suspendsDeadLetterQueueExpiry: 5,
  /** When the commands of an entry have done enough work, the later ones are left to be sent again. */
  boundsCommandWork: 5,
  /** Published messages that queues keep apart, by their sizes or headers, count one by one as work of their entry. */
  countsSplitRuns: 5,
  /**
   * A client may report which deliveries its handlers have started. Only these fail when their time is over, and the
   * consumer is suspended until its client is ready again.
   */
  tracksStarts: 5,
  /** A message without a size that goes to another queue counts with the average size of those in its first queue. */
  estimatesSizes: 5,
  /** The work on open deliveries is counted without the holes among them, which a checkpoint does not keep. */
  countsNoHoles: 5,
} as const satisfies Record<string, number>

export type Rules = { readonly [Name in keyof typeof firstVersions]: boolean }

const rulesByVersion: readonly Rules[] = Array.from({ length: MACHINE_VERSION + 1 }, (_, version) => {
  const entries = Object.entries(firstVersions).map(([name, first]) => [name, version >= first])
  return Object.fromEntries(entries) as Rules
})

export function rulesOf(machineVersion: number): Rules {
  return rulesByVersion[machineVersion]!
}

export function ttlMsMaxOf(rules: Rules): number {
  return rules.allowsLongTtl ? limits.ttlMsMax : limits.ageMsMax
}
