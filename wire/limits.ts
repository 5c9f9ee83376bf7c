/**
 * All limits of the client protocol and of the state machine.
 *
 * Changing a limit that the state machine reads needs a new machine version. Limits that concern only one node are
 * options of that node (node/config/config.ts). Operators can change some limits (wire/model/cluster-limits.ts). For
 * these, the constant here is the fixed value of machine version 5, and usually also the default.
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
   * The most messages in one Redis pipeline or stored Kafka batch. Segments store the count of a stored batch in 16
   * bits. Before machine version 7, this limit applies to every Kafka batch.
   */
  batchMessagesMax: 65_535,
  /**
   * The most records in one Kafka batch. That is enough for any batch of 1 MiB uncompressed, the clients' default
   * limit.
   */
  batchRecordsMax: 131_072,
  /** The most frames in one log entry. A message's address in a log entry has 12 bits for the frame's number. */
  entryFramesMax: 4096,
  /** The most distinct topics in one publish frame. */
  frameTopicsMax: 4096,
  frameSettlesMax: 4096,
  /** Bytes of a topic, pattern or queue name in UTF-8. */
  nameBytesMax: 255,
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
  receiveMessagesMax: 1_000,
  /**
   * The most consumers of one session, including receives that wait or hold messages. Before machine version 5 the
   * limit is lower.
   */
  consumersPerSessionMax: 50_000,
  /** The most consumers of all sessions. */
  consumersMax: 200_000,
  /** The most SQS receives with messages in flight. They do not count toward the limit of any session. */
  receivesMax: 200_000,
  /**
   * A new SQS receive is rejected if its queue already has this many receives, of any protocol, that wait or hold
   * messages.
   */
  receivesPerQueueMax: 120_000,
  /** How long an SQS receive can be repeated by its `requestId`, milliseconds. */
  receiveRepeatMs: 5 * 60 * 1000,
  /**
   * Size limits for the opaque settings that adapters store, in bytes of JSON. The first limit applies to one queue or
   * exchange. `protocolBytesMax` applies to the whole cluster, but the first `protocolBytesFree` bytes of each queue or
   * exchange do not count toward it.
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
  /** A user may exceed the quota `connections` by this many disconnected sessions that wait for a reconnect. */
  sessionsBeyondQuotaMax: 1_000,
  /** An identity may exceed `connectionsPerIdentity` by as many disconnected sessions again, but at least by this many. */
  identitySessionsBeyondQuotaMin: 20,
  queuesMax: 100_000,
  /** The most exclusive queues of one session. Before machine version 5 the limit is lower. */
  exclusiveQueuesPerSessionMax: 20_000,
  /** The most queue names and patterns for which operators may override settings. */
  overridesMax: 1_000,
  /** The most policies and operator policies of all virtual hosts. */
  policiesMax: 5_000,
  /**
   * The size limit of all policies together. A policy's size is the length of its JSON, plus the number of elements in
   * its regular expression.
   */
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
  /**
   * The most elements (characters, classes, groups) in the regular expressions of all policies of one virtual host.
   * This bounds the work of matching one name against the policies.
   */
  virtualHostPatternsSizeMax: 8_192,
  /** The most characters of a policy's definition as JSON. */
  policyDefinitionCharsMax: 2_048,
  usersMax: 10_000,
  tokensPerUserMax: 100,
  accessKeysPerUserMax: 10,
  trustRuleCharsMax: 2_048,
  trustRulesPerUserMax: 1_000,
  /** The most trust rules of all users, and their greatest total length. */
  trustRulesMax: 50_000,
  trustCharsMax: 5_000_000,
  /** The most patterns in one permission of a user. */
  permissionPatternsMax: 1_000,
  /** How many claims the placeholders of one user may name. */
  placeholderClaimsMax: 8,
  /** The size of a placeholder's value, with its escapes. A longer one counts as missing. */
  placeholderBytesMax: 200,
  /** The longest delay and `dedupMs` of a principal with claims, in queues that it shares with others. */
  sharedDelayMsMax: 5 * 60 * 1000,
  /** Of how many sessions the cluster remembers who has sent their jobs: for one principal with claims, and in all. */
  sendersPerPrincipalMax: 100,
  sendersMax: 200_000,
  /** Each deletion is compared with all protected patterns. */
  protectedPatternsMax: 256,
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
   * The most messages in all queues together. A message counts once for each queue that holds it. A ready message takes
   * at most 16 bytes of memory per queue.
   */
  queuedMessagesMax: 50_000_000,
  /** Longest delay of a nack, longest visibility timeout and longest wait of a receive, milliseconds. */
  delayMsMax: 24 * 60 * 60 * 1000,
  /**
   * The longest delay of a publish, and the longest pause of a queue, milliseconds. Before machine version 5, it is
   * also the longest TTL.
   */
  ageMsMax: 366 * 24 * 60 * 60 * 1000,
  /** Longest time to live of a message, and longest `expiresMs` of a queue, milliseconds: ten years. */
  ttlMsMax: 3653 * 24 * 60 * 60 * 1000,
  /** The most messages that one query may list or locate, or that one command such as `removeMessages` may name. */
  namedMessagesMax: 100,
  /**
   * The most partitions that one stream may have, or that one command may name. Before machine version 6, this also
   * limits the partitions of all streams together.
   */
  partitionsMax: 1_000,
  /** The most bindings of one stream, and of all streams. */
  bindingsPerStreamMax: 1_024,
  streamBindingsMax: 8_192,
  /** The limits on the sum of `maxKeys`, and on the sum of `maxBytes`, over all streams and stores. */
  keysMax: 2_000_000,
  latestBytesMax: 4 * 1024 * 1024 * 1024,
  /**
   * The total length of the keys of one stream or store is limited to `charactersPerKey * maxKeys + keyCharactersExtra`
   * characters.
   */
  charactersPerKey: 64,
  keyCharactersExtra: 16_384,
  /** Before machine version 6: the most keys with a value in all compacted streams, and the most bytes of values. */
  compactedKeysMax: 2_000_000,
  compactedBytesMax: 4 * 1024 * 1024 * 1024,
  /** The most characters of the settings that an adapter stores with a stream. */
  streamConfigCharsMax: 4096,
  /**
   * Bounds the state of all idempotent Kafka producers. A producer counts as 1, plus 1 per partition it has written to.
   */
  producerRowsMax: 200_000,
  /** Longest timeout of a producer's transaction before machine version 6, milliseconds. */
  transactionMsMax: 15 * 60_000,
  /**
   * Bounds the state of all Kafka transactions together. Each of these counts as one item:
   *
   * - A partition, group or offset of an open transaction.
   * - Every 256 characters of an offset's metadata.
   * - A range of messages that is held back for bound queues or streams, until it is routed after the commit.
   */
  transactionRowsMax: 200_000,
  /** The most partitions in one Kafka transaction. A single entry appends a marker to each of them. */
  transactionPartitionsMax: 5_000,
  /**
   * Two limits on Kafka record batches: the batches of open transactions, and the batches of aborted transactions that
   * are still stored in streams. Adjacent batches count as one.
   */
  openBatchesMax: 100_000,
  abortedBatchesMax: 1_000_000,
  /** The most broadcast listeners at one node, and the most distinct patterns among them. */
  broadcastListenersMax: 250_000,
  broadcastPatternsMax: 1_024,
  /** The size limit of one Redis Pub/Sub message, bytes. Since machine version 7. */
  pubSubBytesMax: 16 * 1024 * 1024,
  /** The most Redis groups, group consumers and pending entries in all streams together (redis/operations.ts). */
  readerGroupsMax: 10_000,
  readerConsumersMax: 100_000,
  pendingEntriesMax: 1_000_000,
  /** The most gaps that deleted messages may leave within streams. Adjacent gaps count as one. */
  deletedSpansMax: 100_000,
  /**
   * The most commands on in-memory keys in one Redis transaction, their most arguments together, and the most keys that
   * it watches. Since machine version 9.
   */
  transactionCommandsMax: 500_000,
  transactionArgumentsMax: 2_000_000,
  watchedKeysMax: 100_000,
  /** The most lists and streams that one Redis transaction may create. */
  createdKeysMax: 2_048,
  /** The most pending entries that move into memory with their Redis stream. One log entry moves them all. */
  convertedPendingMax: 10_000,
  /** The maximum number of messages that one Redis operation returns, and the approximate maximum of their bytes. */
  returnedMessagesMax: 10_000,
  returnedBytesMax: 16 * 1024 * 1024,
  /**
   * One command can read `peekedMessagesMax` elements of a Redis list without popping them. One LREM may remove
   * at most `removedMessagesMax` elements.
   */
  peekedMessagesMax: 100_000,
  removedMessagesMax: 500,
  /** The most stream groups of one stream, and of all streams. */
  groupsPerStreamMax: 1_000,
  groupsMax: 10_000,
  /** The most topic patterns in a stream group's filter, `match`. */
  patternsPerGroupMax: 32,
  /**
   * A message can be removed from a stream group before the group has read it. The group then remembers the removal
   * until it has read past that offset. These are the most remembered removals in one group, and in all groups.
   */
  removedUnreadPerGroupMax: 50_000,
  removedUnreadMax: 200_000,
  /** The most Kafka consumer groups, members per group, members of all groups, and protocols per member. */
  consumerGroupsMax: 10_000,
  membersPerConsumerGroupMax: 1_000,
  consumerGroupMembersMax: 50_000,
  protocolsPerMemberMax: 16,
  /**
   * Bounds the work of assigning partitions in a Kafka group of the type `consumer`. It limits two sums:
   *
   * - The topics of all distinct subscriptions in the group.
   * - The subscribers of all topics. Topics that have exactly the same subscribers count as one topic here.
   */
  subscribedTopicsPerGroupMax: 50_000,
  /**
   * A classic Kafka group can be converted to the type `consumer` only up to this size of member data, in base64
   * characters.
   */
  upgradedGroupCharactersMax: 2 * 1024 * 1024,
  /**
   * The size limit of a Kafka group member's assignment, and of its metadata for each assignment protocol, bytes.
   * Before machine version 6 the limit is lower.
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
   * The most batches of delayed messages in all streams. A batch is up to 64 KiB of messages that were published
   * together and have the same attributes.
   */
  delayedBatchesMax: 500_000,
  /** The range of `segmentBytes` of a stream. The upper end is the default. */
  segmentBytesMin: 16 * 1024,
  segmentBytesMax: 128 * 1024 * 1024,
  schedulesMax: 10_000,
  /** The size of one schedule's message, and the total size of the messages of all schedules, bytes. */
  scheduleMessageBytesMax: 64 * 1024,
  schedulesBytesMax: 16 * 1024 * 1024,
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
  /** Each job result counts as at least this many bytes, so `resultsBytesMax` also bounds the number of results. */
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
  dedupMsMax: 7 * 24 * 60 * 60 * 1000,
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
   * A client that has got `reportedFrom` errors or results throttles itself for this many further messages. While
   * throttled, it has at most `outcomesPerSessionMax` unconfirmed messages. So the cluster can store an error for each
   * message, even if all of them fail.
   */
  limitedMessages: 8 * limits.outcomesPerSessionMax,
} as const

/** Defaults that the SDK sends explicitly, so that the machine never reads a local setting. */
export const defaults = {
  /** How long the default dead-letter queue keeps messages that a TTL or a length limit has removed: two weeks. */
  deadLetterTtlMs: 14 * 24 * 60 * 60 * 1000,
  visibilityTimeoutMs: 30_000,
  sessionLeaseMs: 60_000,
  detachGraceMs: 1_000,
  prefetch: 100,
  priority: 4,
  dedupMs: 5 * 60 * 1000,
  maxKeys: 100_000,
  maxBytes: 64 * 1024 * 1024,
} as const

/** The highest values that an operator may give the cluster's limits on the keys of stores, and on bytes. */
export const STORE_KEYS_HIGHEST = 4_000_000
export const BYTES_HIGHEST = 16 * 1024 ** 3

/** The longest delay of a timer. Browsers and Node store it in 31 bits, and fire a longer timer at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1
