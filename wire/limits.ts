/**
 * All bounds of the client protocol and of the replicated machine, each with its name and unit.
 *
 * The machine reads bounds when it applies entries, so they belong to the machine version: changing one that the
 * machine reads makes a new machine version (traps 31, 32). Bounds that only one node reads are options of that node
 * (node/config/config.ts).
 */
export const limits = {
  /** Body and properties of one message, bytes: a body of 16 MiB, and 64 KiB for its properties. */
  messageBytesMax: 16 * 1024 * 1024 + 64 * 1024,
  /**
   * The same before machine version 4. Requests and replies have this limit in every version, since they stay in
   * memory.
   */
  smallMessageBytesMax: 1024 * 1024,
  /**
   * The SDK finishes a publish frame when it holds this many bytes of messages. A single message that is larger is sent
   * alone.
   */
  frameBytesTarget: 256 * 1024,
  /** A larger publish frame is rejected. One message of full size fits, with its header and topic. */
  frameBytesMax: 16 * 1024 * 1024 + 256 * 1024,
  /** The same for all other log frames, and for publish frames before machine version 4. */
  smallFrameBytesMax: 1024 * 1024 + 64 * 1024,
  /** Messages in one publish frame. The number of a message must fit into 20 bits of its position. */
  frameMessagesMax: 8192,
  /** The same for a batch. Compacted entries have the number of a message in 16 bits. */
  batchMessagesMax: 65_535,
  /** Frames in one log entry. The number of a frame must fit into 12 bits of a position. */
  entryFramesMax: 4096,
  /** Distinct topics in one publish frame. */
  frameTopicsMax: 4096,
  /** Items in one settle frame. */
  frameSettlesMax: 4096,
  /** Bytes of a topic, pattern or queue name in UTF-8. */
  nameBytesMax: 255,
  /** Words of a topic or pattern. */
  topicWordsMax: 32,
  /** Unsettled deliveries of one consumer of the SDK. Before machine version 5 also `consumerPrefetchMax`. */
  prefetchMax: 10_000,
  /** Unsettled deliveries of any consumer. */
  consumerPrefetchMax: 100_000,
  /** Unsettled deliveries of all consumers of one channel. */
  channelPrefetchMax: 65_535,
  /** Channels of one session that have consumers or a limit. */
  channelsPerSessionMax: 2047,
  /** Messages that one receive may return. */
  receiveMessagesMax: 1_000,
  /**
   * Consumers of one session, and its receives that wait or hold messages. Before machine version 5 there are fewer.
   */
  consumersPerSessionMax: 50_000,
  /** Consumers of all sessions. */
  consumersMax: 200_000,
  /** SQS receives that hold detached deliveries. They count for no session. */
  takesMax: 200_000,
  /** An SQS receive is rejected while this many receives of any kind on its queue wait or hold messages. */
  takesPerQueueMax: 120_000,
  /** How long a take can be repeated by its `requestId`, milliseconds. */
  takeRepeatMs: 5 * 60 * 1000,
  /**
   * The opaque settings of an adapter for one queue or exchange, bytes of JSON. Each may have `protocolBytesFree`. What they
   * have beyond that counts toward `protocolBytesMax`.
   */
  protocolSettingsBytesMax: 32_000,
  protocolBytesFree: 1_000,
  protocolBytesMax: 8 * 1024 * 1024,
  /** Request-reply listeners of one session. */
  listenersPerSessionMax: 1024,
  /** Request-reply listeners of all sessions. */
  listenersMax: 200_000,
  /** Outcomes that a session keeps until the client reports that it has seen them. */
  outcomesPerSessionMax: 4096,
  /** Outcomes that all sessions keep together. Beyond it each session may still keep a few. */
  outcomesMax: 500_000,
  sessionsMax: 100_000,
  queuesMax: 100_000,
  /** Queues that are exclusive to one session. Before machine version 5 there are fewer. */
  exclusiveQueuesPerSessionMax: 20_000,
  /** Names and patterns of queues for which an operator has overridden settings. */
  overridesMax: 1_000,
  usersMax: 10_000,
  tokensPerUserMax: 100,
  accessKeysPerUserMax: 10,
  /** Patterns in one right of a user. */
  rightPatternsMax: 1_000,
  /** Patterns in the rights of all users. */
  userPatternsMax: 100_000,
  /** Bindings that lead to one queue. Before machine version 5 there are fewer. */
  bindingsPerQueueMax: 50_000,
  /** Bindings of all queues and exchanges. */
  bindingsMax: 200_000,
  /** Exchanges, without the built-in ones. */
  exchangesMax: 10_000,
  /** Virtual hosts other than `/`. */
  virtualHostsMax: 5_000,
  /** Characters of the arguments of a binding, as text. */
  bindingArgumentCharsMax: 4096,
  /** Routing keys of one message. */
  routingKeysMax: 1024,
  /** Messages in one queue: ready, delayed or in flight. */
  queueMessagesMax: 20_000_000,
  /**
   * Messages in all queues. A message in several queues counts in each. While it is ready it takes at most 16 bytes of
   * memory in each.
   */
  queuedMessagesMax: 50_000_000,
  /** Longest delay of a nack, longest visibility timeout and longest wait of a receive, milliseconds. */
  delayMsMax: 24 * 60 * 60 * 1000,
  /**
   * Longest delay of a publish and longest pause of a queue, milliseconds. Before machine version 5 also `ttlMsMax`.
   */
  ageMsMax: 366 * 24 * 60 * 60 * 1000,
  /** Longest time to live of a message, and longest `expiresMs` of a queue, milliseconds: ten years. */
  ttlMsMax: 3653 * 24 * 60 * 60 * 1000,
  /** Single messages that one query lists or locates, and that one command names. */
  namedMessagesMax: 100,
  /** Partitions of all streams together. */
  partitionsMax: 1_000,
  /** Bindings of one stream, and of all streams. */
  bindingsPerStreamMax: 1_024,
  streamBindingsMax: 8_192,
  /** The sums of `maxKeys` and of `maxBytes` of all streams and stores. */
  keysMax: 2_000_000,
  latestBytesMax: 4 * 1024 * 1024 * 1024,
  /** The keys of each may have so many characters for each of its `maxKeys`, and so many besides. */
  charactersPerKey: 64,
  keyCharactersExtra: 16_384,
  /** The keys with a value in all compacted streams, and the size of these values. */
  compactedKeysMax: 2_000_000,
  compactedBytesMax: 4 * 1024 * 1024 * 1024,
  /** Characters of the settings that an adapter stores with a stream. */
  streamConfigCharsMax: 4096,
  /** Idempotent producers, and for each the partitions that it has written to. */
  producerRowsMax: 200_000,
  /** Longest timeout of a producer's transaction, milliseconds. */
  transactionMsMax: 15 * 60_000,
  /**
   * Partitions, offsets, and batches for queues and other streams, in all open transactions of producers. An offset
   * counts once more for each 256 characters of its metadata.
   */
  transactionRowsMax: 200_000,
  /** Batches of these transactions, and of aborted ones that streams still hold. Adjacent ones count once. */
  openBatchesMax: 100_000,
  abortedBatchesMax: 1_000_000,
  /** The listeners for broadcasts at one node, and their different patterns. */
  broadcastListenersMax: 100_000,
  broadcastPatternsMax: 1_024,
  /** In the keyspace (redis/operations.ts): the reader groups of all streams, their consumers and pending entries. */
  readerGroupsMax: 10_000,
  readerConsumersMax: 100_000,
  pendingEntriesMax: 1_000_000,
  /** Gaps that deleted messages have left within streams. Adjacent ones count once. */
  deletedSpansMax: 100_000,
  /** The lists and streams that one transaction creates. */
  createdKeysMax: 2_048,
  /** An operation returns up to so many messages, and about so many bytes of them. */
  returnedMessagesMax: 10_000,
  returnedBytesMax: 16 * 1024 * 1024,
  /** The oldest messages of a list that can be read in place, and the messages that one operation removes from it. */
  peekedMessagesMax: 100_000,
  removedMessagesMax: 500,
  /** Groups of one stream, and of all streams. */
  groupsPerStreamMax: 1_000,
  groupsMax: 10_000,
  /** Patterns in the `match` of a group. */
  patternsPerGroupMax: 32,
  /** Messages that were removed from a group before it read them, until it has passed them. In one group, and in all. */
  removedUnreadPerGroupMax: 50_000,
  removedUnreadMax: 200_000,
  /** Consumer groups, the members of one and of all, and the protocols that one member offers. */
  consumerGroupsMax: 10_000,
  membersPerConsumerGroupMax: 1_000,
  consumerGroupMembersMax: 50_000,
  protocolsPerMemberMax: 16,
  /** The metadata of a member for one protocol, and its assignment, bytes. */
  memberDataBytesMax: 64 * 1024,
  /** The offsets of all consumer groups, and the metadata of one. */
  committedOffsetsMax: 200_000,
  offsetMetadataCharactersMax: 4_096,
  /** The protocols and assignments of all members, in base64, and the metadata of all offsets. Then the same in one group. */
  consumerGroupCharactersMax: 128 * 1024 * 1024,
  charactersPerConsumerGroupMax: 16 * 1024 * 1024,
  /** Delayed batches in all streams. A batch is up to 64 KiB of messages that were published together and are alike. */
  delayedBatchesMax: 500_000,
  /** The range of `segmentBytes` of a stream. The upper end is the default. */
  segmentBytesMin: 16 * 1024,
  segmentBytesMax: 128 * 1024 * 1024,
  schedulesMax: 10_000,
  /** The message of one schedule, and those of all schedules, bytes. */
  scheduleMessageBytesMax: 64 * 1024,
  schedulesBytesMax: 16 * 1024 * 1024,
  /** Shortest interval of a schedule, milliseconds. */
  scheduleEveryMsMin: 100,
  /** Missed runs that a schedule catches up on, and runs on request that may wait to be published. */
  scheduleBacklogMax: 1_000,
  /** The encoded return value, error or progress of one job, bytes. */
  resultBytesMax: 64 * 1024,
  /** The results of all queues, bytes. Beyond it, the queue whose results are largest in total loses its oldest. */
  resultsBytesMax: 1024 * 1024 * 1024,
  /** A smaller result counts as this many bytes, so `resultsBytesMax` also bounds the number of results. */
  resultBytesCountedMin: 2 * 1024,
  /** The highest `results.max` of a queue. */
  queueResultsMax: 500_000,
  /** The highest priority of a message. The lowest is 0. */
  priorityMax: 255,
  /** Longest deduplication window of a message, milliseconds. */
  dedupMsMax: 7 * 24 * 60 * 60 * 1000,
  /** Stored deduplication ids. */
  dedupIdsMax: 1_000_000,
  /** Characters of these ids and of the destinations of their messages. */
  dedupCharactersMax: 64 * 1024 * 1024,
} as const

/** How clients and nodes keep within `outcomesPerSessionMax`. The machine does not read these. */
export const outcomeFlow = {
  /** A client reports what it has seen once the cluster keeps this many outcomes for it. */
  reportedFrom: limits.outcomesPerSessionMax / 4,
  /** After many outcomes, this many further messages are sent with a window no larger than the limit of outcomes. */
  limitedMessages: 8 * limits.outcomesPerSessionMax,
} as const

/** Defaults that the SDK sends explicitly, so that the machine never reads a local setting. */
export const defaults = {
  visibilityTimeoutMs: 30_000,
  sessionLeaseMs: 60_000,
  detachGraceMs: 1_000,
  prefetch: 100,
  priority: 4,
  dedupMs: 5 * 60 * 1000,
  maxKeys: 100_000,
  maxBytes: 64 * 1024 * 1024,
} as const

/** Timers of browsers and of Node count in 31 bits. A longer timer would fire at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1
