/**
 * All bounds of the client protocol and of the replicated machine, each with its name and unit.
 *
 * The machine reads bounds when it applies entries, so they belong to the machine version: changing one that the
 * machine reads makes a new machine version. Bounds that only one node reads are options of that node
 * (node/config/config.ts). For the limits that operators can set, these constants are the values of machine version 5,
 * and mostly the defaults (wire/model/cluster-limits.ts).
 */
export const limits = {
  /** Body and properties of one message, bytes: a body of 16 MiB, and 64 KiB for its properties. */
  messageBytesMax: 16 * 1024 * 1024 + 64 * 1024,
  /**
   * The size limit of a message before machine version 4, bytes. Requests and replies have this limit in every version,
   * since they stay in memory.
   */
  smallMessageBytesMax: 1024 * 1024,
  /**
   * The SDK finishes a publish frame when it holds this many bytes of messages. A single message that is larger is sent
   * alone.
   */
  frameBytesTarget: 256 * 1024,
  /** The size limit of a publish frame, bytes. One message of full size fits, with its header and topic. */
  frameBytesMax: 16 * 1024 * 1024 + 256 * 1024,
  /** The size limit of settle and control frames, and of publish frames before machine version 4, bytes. */
  smallFrameBytesMax: 1024 * 1024 + 64 * 1024,
  /** The most messages in one publish frame. A message's address in a log entry has 20 bits for its number. */
  frameMessagesMax: 8192,
  /**
   * The most messages in one Redis pipeline or stored Kafka batch, and in any Kafka batch before machine version 7.
   * Segments store the count of a stored batch in 16 bits.
   */
  batchMessagesMax: 65_535,
  /** The most records in one Kafka batch. No batch of 1 MiB, the clients' default, has more before its compression. */
  batchRecordsMax: 131_072,
  /** The most frames in one log entry. A message's address in a log entry has 12 bits for the frame's number. */
  entryFramesMax: 4096,
  /** The most distinct topics in one publish frame. */
  frameTopicsMax: 4096,
  /** The most items in one settle frame. */
  frameSettlesMax: 4096,
  /** Bytes of a topic, pattern or queue name in UTF-8. */
  nameBytesMax: 255,
  /** The most words of a topic or pattern. */
  topicWordsMax: 32,
  /**
   * The most unsettled deliveries of one consumer of the SDK. Before machine version 5, this limit applies to every
   * consumer.
   */
  prefetchMax: 10_000,
  /** The most unsettled deliveries of any consumer. */
  consumerPrefetchMax: 100_000,
  /** The highest prefetch limit that the consumers of one channel, as in AMQP, may share. */
  channelPrefetchMax: 65_535,
  /** The most AMQP-style channels of one session that have consumers or a prefetch limit. */
  channelsPerSessionMax: 2047,
  /** The most messages that one receive may return. */
  receiveMessagesMax: 1_000,
  /**
   * The most consumers of one session, and its receives that wait or hold messages. Before machine version 5 the limit
   * is lower.
   */
  consumersPerSessionMax: 50_000,
  /** The most consumers of all sessions. */
  consumersMax: 200_000,
  /** The most SQS receives with messages in flight. They do not count toward the limit of any session. */
  receivesMax: 200_000,
  /** An SQS receive is rejected while this many receives of any kind on its queue wait or hold messages. */
  receivesPerQueueMax: 120_000,
  /** How long an SQS receive can be repeated by its `requestId`, milliseconds. */
  receiveRepeatMs: 5 * 60 * 1000,
  /**
   * The opaque settings that an adapter stores with one queue or exchange, bytes of JSON. The first `protocolBytesFree`
   * bytes of each are free. The bytes beyond that count toward `protocolBytesMax`, the limit for the whole cluster.
   */
  protocolSettingsBytesMax: 32_000,
  protocolBytesFree: 1_000,
  protocolBytesMax: 8 * 1024 * 1024,
  /** The most request-reply listeners of one session. */
  listenersPerSessionMax: 1024,
  /** The most request-reply listeners of all sessions. */
  listenersMax: 200_000,
  /** The most errors and results that a session stores until its client reports that it has received them. */
  outcomesPerSessionMax: 4096,
  /**
   * The most errors and results that all sessions together store for their clients. Beyond this limit each session may
   * still store a few, so that no client can block another.
   */
  outcomesMax: 500_000,
  sessionsMax: 100_000,
  /** How many sessions that wait for a reconnect a user may have in addition to the quota `connections`. */
  sessionsBeyondQuotaMax: 1_000,
  queuesMax: 100_000,
  /** The most exclusive queues of one session. Before machine version 5 the limit is lower. */
  exclusiveQueuesPerSessionMax: 20_000,
  /** The most queue names and patterns for which operators may override settings. */
  overridesMax: 1_000,
  /** The most policies and operator policies of all virtual hosts. */
  policiesMax: 5_000,
  /** The limit on all policies together: their characters as JSON, plus the elements of their regular expressions. */
  policiesSizeMax: 2_000_000,
  /**
   * The size limit of a policy's regular expression. It applies both to its length and to the number of its elements
   * (characters, classes, groups) after repetitions are expanded.
   */
  policyPatternSizeMax: 1_024,
  /**
   * The size limit of a Kafka subscription's regular expression, measured like `policyPatternSizeMax`. It is higher
   * because librdkafka joins all patterns into one expression. Since machine version 7.
   */
  subscriptionRegexSizeMax: 16_384,
  /** The most elements in all policy patterns of one virtual host. It bounds the work of matching one name. */
  virtualHostPatternsSizeMax: 8_192,
  /** The most characters of a policy's definition as JSON. */
  policyDefinitionCharsMax: 2_048,
  usersMax: 10_000,
  tokensPerUserMax: 100,
  accessKeysPerUserMax: 10,
  /** The most patterns in one permission of a user. */
  permissionPatternsMax: 1_000,
  /** The most patterns in the permissions of all users. */
  userPatternsMax: 100_000,
  /** The most bindings that lead to one queue. Before machine version 5 the limit is lower. */
  bindingsPerQueueMax: 50_000,
  /** The most bindings of all queues and exchanges. */
  bindingsMax: 200_000,
  /** The most exchanges, without the built-in ones. */
  exchangesMax: 10_000,
  /** The most virtual hosts other than `/`. */
  virtualHostsMax: 5_000,
  /** The most characters of the arguments of a binding, encoded as a string. */
  bindingArgumentCharsMax: 4096,
  /** The most routing keys of one message. */
  routingKeysMax: 1024,
  /** The most messages in one queue: ready, delayed or in flight. */
  queueMessagesMax: 20_000_000,
  /**
   * The most messages in all queues. A message in several queues counts in each. While it is ready it takes at most 16
   * bytes of memory in each.
   */
  queuedMessagesMax: 50_000_000,
  /** Longest delay of a nack, longest visibility timeout and longest wait of a receive, milliseconds. */
  delayMsMax: 24 * 60 * 60 * 1000,
  /**
   * Longest delay of a publish and longest pause of a queue, milliseconds. Before machine version 5 this limit also
   * applies in place of `ttlMsMax`.
   */
  ageMsMax: 366 * 24 * 60 * 60 * 1000,
  /** Longest time to live of a message, and longest `expiresMs` of a queue, milliseconds: ten years. */
  ttlMsMax: 3653 * 24 * 60 * 60 * 1000,
  /** The most messages that one query lists or locates, and message handles in one command such as `removeMessages`. */
  namedMessagesMax: 100,
  /**
   * The most partitions of one stream, and partitions that one command may name. Before machine version 6 it is also
   * the limit for all streams together.
   */
  partitionsMax: 1_000,
  /** The most bindings of one stream, and of all streams. */
  bindingsPerStreamMax: 1_024,
  streamBindingsMax: 8_192,
  /** The limits on the sum of `maxKeys`, and on the sum of `maxBytes`, over all streams and stores. */
  keysMax: 2_000_000,
  latestBytesMax: 4 * 1024 * 1024 * 1024,
  /**
   * The keys of one stream or store may together have `charactersPerKey` times its `maxKeys` characters, plus
   * `keyCharactersExtra`.
   */
  charactersPerKey: 64,
  keyCharactersExtra: 16_384,
  /** Before machine version 6: the most keys with a value in all compacted streams, and the most bytes of values. */
  compactedKeysMax: 2_000_000,
  compactedBytesMax: 4 * 1024 * 1024 * 1024,
  /** The most characters of the settings that an adapter stores with a stream. */
  streamConfigCharsMax: 4096,
  /** Bounds the state of idempotent Kafka producers. Each counts once, plus once per partition it has written to. */
  producerRowsMax: 200_000,
  /** Longest timeout of a producer's transaction before machine version 6, milliseconds. */
  transactionMsMax: 15 * 60_000,
  /**
   * Bounds the state of all Kafka transactions together. An open transaction counts once for each partition, group and
   * offset, and for each run of messages that is held back for queues or other streams. After the commit, such messages
   * still count until they are routed. An offset counts once more for each 256 characters of its metadata.
   */
  transactionRowsMax: 200_000,
  /** The most partitions in one Kafka transaction. A single entry appends a marker to each of them. */
  transactionPartitionsMax: 5_000,
  /**
   * The most record batches of open Kafka transactions, and the most batches of aborted transactions that streams still
   * hold. Adjacent batches count as one.
   */
  openBatchesMax: 100_000,
  abortedBatchesMax: 1_000_000,
  /** The most broadcast listeners at one node, and the most distinct patterns among them. */
  broadcastListenersMax: 100_000,
  broadcastPatternsMax: 1_024,
  /** The size limit of one Redis Pub/Sub message, bytes. Since machine version 7. */
  pubSubBytesMax: 16 * 1024 * 1024,
  /** The most Redis groups, group consumers and pending entries in all streams together (redis/operations.ts). */
  readerGroupsMax: 10_000,
  readerConsumersMax: 100_000,
  pendingEntriesMax: 1_000_000,
  /** The most gaps that deleted messages may leave within streams. Adjacent gaps count as one. */
  deletedSpansMax: 100_000,
  /** The most lists and streams that one Redis transaction may create. */
  createdKeysMax: 2_048,
  /** The maximum number of messages that one Redis operation returns, and the approximate maximum of their bytes. */
  returnedMessagesMax: 10_000,
  returnedBytesMax: 16 * 1024 * 1024,
  /**
   * How many of the oldest messages of a Redis list can be read without removing them, and (`removedMessagesMax`) how
   * many one LREM may remove.
   */
  peekedMessagesMax: 100_000,
  removedMessagesMax: 500,
  /** The most stream groups of one stream, and of all streams. */
  groupsPerStreamMax: 1_000,
  groupsMax: 10_000,
  /** The most patterns in the `match` of a group. */
  patternsPerGroupMax: 32,
  /**
   * The most messages that were removed from a group before the group read them: in one group, and in all groups. Each
   * counts until the group has read past its offset.
   */
  removedUnreadPerGroupMax: 50_000,
  removedUnreadMax: 200_000,
  /** The most Kafka consumer groups, members per group, members of all groups, and protocols per member. */
  consumerGroupsMax: 10_000,
  membersPerConsumerGroupMax: 1_000,
  consumerGroupMembersMax: 50_000,
  protocolsPerMemberMax: 16,
  /**
   * Bounds the work of assigning partitions in a Kafka group of the type `consumer`. It limits the total number of
   * topics in the group's distinct subscriptions. It also limits a second sum: topics with the same subscribers form a
   * pool, and the numbers of subscribers of all pools are added up.
   */
  subscribedTopicsPerGroupMax: 50_000,
  /** The most base64 characters of member data in a classic Kafka group that is converted to the type `consumer`. */
  upgradedGroupCharactersMax: 2 * 1024 * 1024,
  /**
   * Bytes of a Kafka group member's metadata for one assignment protocol, and bytes of its assignment. Before
   * machine version 6 the limit is lower.
   */
  memberDataBytesMax: 512 * 1024,
  /** The most committed offsets of all Kafka consumer groups, and the most characters of one offset's metadata. */
  committedOffsetsMax: 200_000,
  offsetMetadataCharactersMax: 4_096,
  /**
   * The most characters that Kafka consumer groups store: their members' protocols and assignments in base64, and the
   * metadata of their offsets. The first limit is for all groups together, and the second for one group.
   */
  consumerGroupCharactersMax: 128 * 1024 * 1024,
  charactersPerConsumerGroupMax: 16 * 1024 * 1024,
  /**
   * Batches of delayed messages in all streams. A batch is up to 64 KiB of messages that were published together and
   * have the same attributes.
   */
  delayedBatchesMax: 500_000,
  /** The range of `segmentBytes` of a stream. The upper end is the default. */
  segmentBytesMin: 16 * 1024,
  segmentBytesMax: 128 * 1024 * 1024,
  schedulesMax: 10_000,
  /** The size of one schedule's message, and the total size of the messages of all schedules, bytes. */
  scheduleMessageBytesMax: 64 * 1024,
  schedulesBytesMax: 16 * 1024 * 1024,
  /** Shortest interval of a schedule, milliseconds. */
  scheduleEveryMsMin: 100,
  /** The most missed runs that a schedule catches up on, and the most manual runs that may be pending. */
  scheduleBacklogMax: 1_000,
  /** The size limit of a job's encoded return value, error or progress, bytes. */
  resultBytesMax: 64 * 1024,
  /**
   * The total size of the stored job results of all queues, bytes. Beyond it, the queue whose results are largest in
   * total loses its oldest results.
   */
  resultsBytesMax: 1024 * 1024 * 1024,
  /** A smaller result counts as this many bytes, so `resultsBytesMax` also bounds the number of results. */
  resultBytesCountedMin: 2 * 1024,
  /** The highest `results.max` of a queue. */
  queueResultsMax: 500_000,
  /** The most jobs in one flow, and the most levels of its tree. */
  jobsPerFlowMax: 10_000,
  flowLevelsMax: 32,
  /** The total size of the children's results in one flow, bytes. A result that does not fit is omitted. */
  flowResultsBytesMax: 64 * 1024 * 1024,
  /** The most jobs in all flows together. A job that has ended counts until its flow ends. */
  flowJobsMax: 1_000_000,
  /** The most flow jobs that one log entry processes for a queue's purge or deletion. Later entries do the rest. */
  flowJobsPerSweepMax: 16_384,
  /** The most parent jobs that one log entry unblocks after their children complete. Later entries do the rest. */
  flowReleasesPerEntryMax: 5_000,
  /** The highest priority of a message. The lowest is 0. */
  priorityMax: 255,
  /** The highest `maxAttempts` of a queue or a message. */
  attemptsMax: 10_000,
  /** Longest deduplication window of a message, milliseconds. */
  dedupMsMax: 7 * 24 * 60 * 60 * 1000,
  /** The most stored deduplication ids. */
  dedupIdsMax: 1_000_000,
  /** The most characters in all stored deduplication ids, including the destinations of their messages. */
  dedupCharactersMax: 64 * 1024 * 1024,
} as const

/**
 * Flow control that keeps a session's stored errors and results (outcomes) below `outcomesPerSessionMax`. Clients and
 * nodes use these values; the state machine does not.
 */
export const outcomeFlow = {
  /** Once the cluster stores this many outcomes for a client, the client acknowledges them, so that they are freed. */
  reportedFrom: limits.outcomesPerSessionMax / 4,
  /**
   * For how many messages a client throttles itself after it has got `reportedFrom` errors or results. It then keeps at
   * most `outcomesPerSessionMax` unconfirmed, so that the cluster can store an error for each if they all fail.
   */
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

/** The longest delay of a timer. Browsers and Node store it in 31 bits, and fire a longer timer at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1
