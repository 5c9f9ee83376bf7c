/** The numbers and the order of a checkpoint's sections. */

/**
 * The numbers of the checkpoint's sections, listed in their stored order. The writer follows this order, and the reader
 * checks it. A section must come after the sections that its rows refer to. Numbers are never reused, so a new section
 * gets a higher number wherever it is inserted.
 */
export const Section = {
  machine: 1,
  boots: 2,
  openings: 3,
  /** The nodes that have raised the memory alarm. This section and the next three exist since machine version 7. */
  memoryLevels: 245,
  memoryAlarm: 246,
  failingQueues: 247,
  recentPops: 248,
  users: 35,
  userTokens: 36,
  userAccessKeys: 140,
  userTrustRules: 141,
  userPermissions: 37,
  sessionUsers: 38,
  /** Since machine version 10. */
  senders: 142,
  /** Since machine version 11. */
  allowances: 143,
  sessions: 4,
  attachments: 5,
  outcomes: 6,
  listeners: 7,
  /** Since machine version 10. */
  publishIndex: 209,
  queues: 8,
  bindings: 9,
  streams: 74,
  /** The section for the declared settings of streams that AMQP clients have created. */
  streamDeclarations: 95,
  protocolDefaults: 170,
  streamReaders: 171,
  /** Dead letters that wait to be copied into streams. */
  streamDeadLetters: 172,
  virtualHosts: 71,
  virtualHostMetadata: 233,
  exchanges: 39,
  /** Exchanges that have `hashHeader`, `delayed`, `deduplicates` or `protocol`. */
  exchangeOptions: 72,
  exchangeBindings: 40,
  suspendedBindings: 175,
  /** The times at which unused queues are deleted. */
  idleExpiry: 52,
  keys: 32,
  /** The keys that share the turn of a customer. Since machine version 11. */
  customerKeys: 144,
  /** The recent deliveries of rate-limited queues and keys. */
  bursts: 34,
  consumers: 10,
  channels: 50,
  /** The section that assigns consumers to channels. The consumers of a channel share a prefetch limit. */
  channelConsumers: 51,
  /** Consumers that have a priority or are exclusive. */
  consumerOptions: 53,
  held: 11,
  open: 12,
  rings: 13,
  work: 14,
  dirtyQueues: 15,
  returned: 16,
  delayed: 17,
  ready: 18,
  overrides: 20,
  policies: 230,
  appliedPolicies: 231,
  /** The queues, streams and exchanges whose policies must be looked up again. */
  pendingPolicies: 232,
  schedules: 73,
  handedOver: 21,
  kept: 22,
  /** Unacked deliveries that a handler has started. */
  started: 70,
  /** Unacked deliveries for which a handler has reported progress, a return value or an error. */
  runningJobs: 90,
  results: 91,
  redrives: 23,
  pending: 24,
  scheduled: 25,
  /** Parents in flows that wait for their children. Since machine version 6. */
  blocked: 240,
  /** The jobs of flows. Since machine version 6. */
  flows: 241,
  dedup: 27,
  /** The dedup ids that unique and debounced jobs hold. Since machine version 7. */
  jobIds: 243,
  /** The queued messages that have an ordering key, grouped by key. */
  keyed: 31,
  priorityLevels: 33,
  streamBindings: 75,
  partitions: 76,
  retentionGrace: 192,
  bucket: 225,
  objectDeletions: 226,
  releasedSegments: 227,
  segments: 79,
  streamRanges: 77,
  /** The section that stores each partition's usage of the quota `diskBytes`. */
  partitionUsage: 220,
  delayedStreamRanges: 78,
  groups: 80,
  groupOffsets: 81,
  removedUnread: 190,
  unmatchedUnread: 191,
  consumerGroups: 96,
  consumerGroupMembers: 97,
  memberProtocols: 98,
  committedOffsets: 99,
  /** This section and the next three belong to Kafka groups of the type `consumer`. */
  subscribedStreams: 184,
  memberships: 185,
  subscriptionNames: 186,
  memberPartitions: 187,
  /** Streams that track the last offset of each key. */
  streamKeys: 82,
  keyOffsets: 83,
  /** Streams that are compacted or have the settings of an adapter. */
  streamConfigs: 110,
  compactedPartitions: 111,
  /** The in-memory Redis values, in the same order as their keys in the next section. Since machine version 7. */
  residentValues: 89,
  compactedMessages: 84,
  cleaning: 85,
  deleteHorizons: 86,
  partitionWriters: 87,
  gapBlocks: 88,
  /** The offsets of open and aborted transactions. */
  transactionSpans: 112,
  producerTimers: 113,
  producers: 114,
  producerBatches: 115,
  transactionPartitions: 116,
  transactionGroups: 117,
  transactionOffsets: 118,
  transactionRanges: 119,
  endpoints: 120,
  limits: 210,
  /** The name prefixes of the Redis lists and streams that are kept in memory. Since machine version 7. */
  residentPrefixes: 211,
  /** Since machine version 9. */
  protectedPatterns: 214,
  /** Since machine version 9. */
  lastBackup: 215,
  /** This section and the following ones hold the state of Redis's lists and streams. */
  lists: 150,
  streamIds: 151,
  transactionIds: 162,
  deletedSpans: 152,
  redisGroups: 153,
  readerConsumers: 154,
  pendingEntries: 155,
  keyStates: 160,
  blockedPops: 161,
  /** This section and the next five exist since machine version 7. */
  scriptAndConversionValues: 163,
  scripts: 164,
  conversions: 165,
  scriptDigest: 166,
  overruns: 167,
  pushCredits: 168,
  requeuedBytes: 169,
  /** The recent creations of Redis keys, for WATCH. Since machine version 9. */
  keyCreations: 159,
  /** This section and the next one exist since machine version 10. */
  downtime: 218,
  queueDowntimes: 219,
  /** Since machine version 11. */
  higherClockOffsets: 221,
  /** The last section. It has the total numbers of chunks and of rows, so that the reader detects missing data. */
  end: 19,
} as const
export type Section = (typeof Section)[keyof typeof Section]

const sectionOrder: readonly number[] = Object.values(Section)

export function mayFollow(section: number, before: number): boolean {
  // Release 0.2.0 wrote `idleExpiry` before the exchanges. Neither refers to the other, so both orders can be read.
  if (before === Section.idleExpiry && (section === Section.exchanges || section === Section.exchangeBindings))
    return true
  return sectionOrder.indexOf(section) >= sectionOrder.indexOf(before)
}
