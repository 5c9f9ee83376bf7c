/**
 * Names each difference in behavior between machine versions. Each rule is listed with the first version that has it,
 * and its comment describes the behavior from that version on.
 *
 * Old logs are replayed by the rules of their version, so the code keeps both the old and the new behavior. Other files
 * read `state.rules` and compare no version numbers. Commands, settings and stored columns name their first version in
 * their own tables.
 */
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'

const firstVersions = {
  /** Messages may have attributes such as a key or a delay, and a frame may be an all-or-nothing transaction. */
  hasAttributes: 4,
  /** A message may be published to a named queue or exchange, and not only on a topic. */
  hasDestinations: 4,
  /** Failures are counted, and messages become dead letters. A delivery that reached no handler is not an attempt. */
  countsFailures: 4,
  storesDeliveryTimes: 4,
  /**
   * Each entry carries the leader's unadjusted wall-clock time, which may go back. Scheduled messages are due by that
   * clock.
   */
  hasClock: 4,
  /**
   * Timers that are due together take turns within the work budget of an entry. Previously each timer ran to completion
   * while the others waited.
   */
  sharesTimerWork: 4,
  hasUsers: 4,
  /**
   * If exchanges route a message on to `amq.topic`, its publisher needs the permission to publish to each of the
   * message's routing keys.
   */
  checksArrivalTopics: 5,
  /** From this version on, an operator who redirects dead letters needs the permission for their source queues. */
  protectsDeadLetterOrigins: 5,
  /** A user may purge and unbind its queues, redrive their dead letters and change its own password. */
  hasSelfService: 5,
  /** A user may have deny patterns, which override the patterns that grant permissions. */
  hasDeniedPatterns: 5,
  /**
   * A user may have the permissions `read`, `write` and `configure`, prefix patterns, and SCRAM verifiers. A Redis group
   * records its creator. A declaration that changes nothing needs only the permission to see its object.
   */
  hasFinePermissions: 6,
  /**
   * From this version on, the stream partition and offset are stored with each message in a stream group's queue, and
   * with the dedup id of each append.
   */
  keepsOffsets: 6,
  /** Users and virtual hosts have metadata. */
  hasMetadata: 6,
  /** A redrive or move records whether it was cancelled by the command `endRedrive`. */
  recordsCancelledRedrives: 6,
  /** To get a Kafka producer id, a user needs the permission `manage`, or `write` for at least one name. */
  checksProducerIds: 6,
  /**
   * The end of a Kafka transaction may raise its producer's epoch, and a batch may add its partition to the transaction
   * (ADR 52). A batch may also say whether it is the oldest one that its producer still tries to write.
   */
  hasTransactionEpochs: 6,
  /** A restored stream remembers the cluster that created it, from which its Kafka topic id is derived. */
  keepsTopicIds: 6,
  /** Queues and dedup ids are attributed to the user who created them, and users may have quotas. */
  hasQuotas: 5,
  hasAccessKeys: 5,
  /**
   * A user may have trust rules. A session that logged in through one may not set its user's password, and gets no grace
   * period when that login ends.
   */
  hasTrustRules: 9,
  /** The state has the time of the last backup. A restored cluster begins with the time of its backup. */
  recordsBackups: 9,
  /** A restored cluster records when it began, which tells it from others that were restored from the same backup. */
  recordsRestores: 10,
  /** Deleting a queue frees the dedup ids of messages that were sent to it by name. */
  releasesDedupIds: 5,
  /**
   * From this version on, the audit log also records the removal of bindings and exchanges, rejected settings, and
   * every refusal for a missing permission.
   */
  auditsRemovals: 5,
  /**
   * The audit log and the metrics also cover Redis pipelines, SQS receives and resets of Kafka offsets. Kafka groups
   * and Redis groups count the messages that were removed before they read them.
   */
  reportsAllProtocols: 6,
  /** Consumers may have options such as a priority and a channel, and a session may have more consumers. */
  hasConsumerOptions: 4,
  /**
   * The deletion of a queue may depend on `ifUnused` and `ifEmpty`. A client may take over the exclusive queue of a
   * disconnected session with the same client name and user.
   */
  hasQueueConditions: 4,
  /**
   * From this version on, checkpoints also store order keys and more counters, and they refer to single messages
   * instead of whole log entries. The state hash, by which replicas are compared, is computed from the checkpoint.
   */
  extendsCheckpoints: 4,
  /**
   * From this version on, a byte-order mark at the start of a message key or a `dedupId` is kept instead of removed.
   */
  keepsByteOrderMarks: 5,
  /** The timestamps of new messages go back when the leader's wall clock is set back. */
  followsClockBack: 5,
  /**
   * A session may be marked as local: its client, such as an adapter, runs in the node's process. When that process
   * exits, the session's deliveries are requeued without a grace period.
   */
  knowsLocalSessions: 5,
  /** A time to live, and `expiresMs` of a queue, may be longer than a year. */
  allowsLongTtl: 5,
  /** A changed `ttlMs` also applies to the messages that are in the queue. No expired message is delivered or moved. */
  appliesTtlChanges: 5,
  /**
   * A change of an operator's override touches only the queues that its pattern matches. A new queue gets the settings
   * of all matching overrides at once.
   */
  appliesSettingsByMatch: 5,
  /** Dead-letter cycles are prevented, and the copies of a dead letter and the routing work per entry are bounded. */
  boundsDeadLetters: 5,
  /** A message records that it came from another queue, and a redrive retraces its path one queue at a time. */
  tracksTransfers: 5,
  /**
   * Moves and redrives stop if the target queue is full or deleted, and report that. A move skips the messages of keys
   * that have a message in flight, so that the order of each key is kept.
   */
  movesByQueueRules: 5,
  /** While any queue has `maxBytes`, all queues store message sizes, since any message may be moved to that queue. */
  tracksSizesInAllQueues: 5,
  /** A message that goes to another queue keeps the priority that it was given, even if that was its queue's default. */
  keepsPriorities: 5,
  /**
   * If a full queue rejects a publish with a `dedupId`, no other queue stores the message either. The publisher
   * retries, and each retry would leave another copy.
   */
  keepsNoRefusedDedupCopy: 5,
  /** A queue does not expire through `expiresMs` while other queues use it as their dead-letter queue. */
  suspendsDeadLetterQueueExpiry: 5,
  /**
   * A poll postpones a queue's expiry by slightly more than `expiresMs`. So the next polls need no log entries if the
   * queue is empty (lifecycle/queue-expiry.ts).
   */
  pollsRenewAhead: 6,
  /**
   * The commands of one log entry share a work budget. Once it is used up, the entry's remaining commands are not
   * applied, and must be sent again.
   */
  boundsCommandWork: 5,
  /**
   * A queue stores messages in separate ranges if their sizes or headers differ. From this version on, each such range
   * counts toward the routing budget.
   */
  countsSplitRanges: 5,
  /**
   * A client may report which deliveries its handlers have started. Only these count as failed when they time out, and
   * the consumer is suspended until its client is ready again.
   */
  tracksStarts: 5,
  /**
   * When a message whose size was not stored goes to another queue, it counts toward `maxBytes` with the average
   * message size of the queue that it leaves.
   */
  estimatesSizes: 5,
  /**
   * From this version on, scanning a consumer's deliveries costs work units only for unacked deliveries. Earlier
   * versions also count settled deliveries, which a replica no longer has after restoring a checkpoint.
   */
  countsNoHoles: 5,
  /**
   * A flag in the message says whether only its body counts toward a queue's `maxBytes`. Previously the name of the
   * message's protocol decided that.
   */
  countsSizesByFlag: 5,
  /**
   * An exchange may be of the kind `consistent-hash`, and may have `hashHeader`, `delayed`, `deduplicates` and
   * `protocol`. A new binding may replace those that differ from it only in their arguments.
   */
  hasExchangeOptions: 5,
  /**
   * A new binding may replace existing bindings. From this version on, the search for these costs work units only for
   * the bindings that it visits. Earlier versions charge for all bindings of the target.
   */
  indexesReplacedBindings: 6,
  /**
   * The binding of an SNS subscription is suspended while its queue does not exist, and resumes when the queue is
   * created.
   */
  suspendsBindings: 6,
  /**
   * When a dead letter is republished, a routing key that names a queue is converted between the queue's full name and
   * its name within its virtual host.
   */
  convertsDeadLetterKeys: 5,
  /**
   * This version raises four limits: consumers per session, exclusive queues per session, bindings per queue, and
   * prefetch.
   */
  hasHigherLimits: 5,
  /** A queue with delayed messages is not empty, for a deletion with `ifEmpty`. */
  countsDelayedAsContent: 5,
  /** From this version on, a message that waits for a retry keeps the handler's error from its last failure. */
  keepsLastErrors: 5,
  rejectsInTransactions: 5,
  /** From this version on, a stored password may be the scrypt hash of a salted SHA-2 digest of the password. */
  acceptsWrappedPasswords: 5,
  /** The cluster may have schedules, which publish a message periodically through the leader's fire frames. */
  hasSchedules: 5,
  /** The cluster may have streams, and a message may be appended to a stream by its name. */
  hasStreams: 5,
  /**
   * Kafka batches and Redis pipelines have frame kinds of their own, and frames with messages may have an extended
   * header, which has room for further attributes.
   */
  hasExtendedFrames: 6,
  /**
   * A partition records the offsets of Kafka's transaction markers and aborted messages, and lag and lengths count only
   * confirmed messages. The purge of a stream group, and a Redis group that starts at the end of its stream, do not
   * skip the messages of an open transaction. Markers and aborted messages do not prevent a deletion with `ifEmpty`.
   * The last id that Redis reports is that of a readable message.
   */
  countsConfirmedMessages: 6,
  /**
   * A Redis value may have the same name as a queue or stream. The Redis key then refers to the value, and deleting the
   * key does not delete the queue or stream.
   */
  sharesKeyNames: 6,
  /**
   * A Redis list may be pushed and popped at both ends. The TTL and the length limit of its queue remove the messages
   * that arrived first, wherever they are in the list. An LREM may follow any other change of its list in one
   * transaction.
   */
  usesBothListEnds: 6,
  /** Redis's lists and streams may have a TTL. */
  expiresAllKeys: 6,
  /**
   * A Redis transaction may be marked as strict. If a queue or stream would refuse any write of a strict transaction,
   * the whole transaction is not applied.
   */
  hasStrictTransactions: 6,
  /**
   * From this version on, a list's limits are checked against the net change of a Redis transaction, so removed
   * elements make room for added elements. A pop or move counts the sizes of the elements that it takes.
   */
  countsNetListGrowth: 6,
  /** A blocked Redis pop is recorded in the replicated state, and its lists count as in use while it waits. */
  recordsBlockedPops: 6,
  /**
   * A queue that a Redis push has created is normally deleted when it becomes empty. From this version on, the queue is
   * kept if a client has published to it or declared it passively. If it was deleted, a redrive of its dead letters
   * creates it again.
   */
  keepsSharedLists: 6,
  /** A stream may hold Kafka record batches as their producers sent them (stored batches, ADR 43). */
  hasStoredBatches: 6,
  /** A stream's binding records when it was added, so links can tell which messages came through it (ADR 54). */
  recordsBindingTimes: 7,
  /** The state lists the recent Raft terms, by which links detect a rollback (ADR 54). */
  recordsTerms: 6,
  /** Compacted streams keep their messages in segments, which a cleaner rewrites (ADR 50). */
  cleansSegments: 6,
  /** Streams get dead letters, and `deadLetter` may name a stream. */
  deadLettersReachStreams: 6,
  /**
   * A queue or stream gets default settings from the protocol that creates it. From this version on, a declaration
   * through another protocol may replace these defaults.
   */
  mergesDefaults: 6,
  /**
   * From this version on, adding partitions to a stream or making it compacted is rejected if its current consumers or
   * Redis clients could no longer use it. Also, a stream that has used up all Redis entry ids refuses messages from
   * other protocols.
   */
  refusesLockOuts: 6,
  /**
   * From this version on, operators can change the cluster's limits with `meshmq limit set`, and the errors at these
   * limits mention that command. This version also raises the default limits on partitions and on the bindings of
   * streams.
   */
  hasClusterLimits: 6,
  /** Streams may offload their segments to a bucket. */
  hasBucket: 6,
  /**
   * The state records the cluster's latest claim of ownership in the bucket, and which objects are damaged (ADR 53).
   * The bucket may be replaced with a replica of it, and a bucket's name may have underscores. Lost objects are copied
   * even if they are in another cluster's folder.
   */
  hasClaims: 7,
  /**
   * Redis claims and reads of pending stream entries redeliver these entries. An entry may exist only in the bucket.
   * From this version on, such an entry is redelivered only if the node that sent the command has loaded it. A pending
   * entry counts as deleted if an operator has accepted its loss.
   */
  redeliversLoadedEntries: 7,
  /**
   * From this version on, the cluster has a memory alarm (ADR 61). While it is raised, nothing may add to the state
   * faster than consumers drain it.
   */
  hasMemoryAlarm: 7,
  /**
   * A flow's job is reopened when its dead letter returns to a queue, and a returning parent waits for its children
   * again. A cancelled job is not retried. A failed parent names the error that caused its failure (ADR 55).
   */
  resumesFlows: 7,
  /**
   * From this version on, applying retention also resumes the search for messages that the topic filters of the
   * stream's groups exclude. That search may have been waiting for a segment that retention has now removed.
   */
  checksTopicsAfterRetention: 7,
  /**
   * A Redis push replies with the list's new length. From this version on, that length excludes the elements that are
   * dropped in the same log entry because the list exceeds its length limit.
   */
  repliesAfterDrops: 7,
  /**
   * Some messages, such as those with a key, are stored individually instead of in ranges. From this version on, they
   * cost more work units when a timer processes them, when their TTL is 0, and when they go to several queues.
   * A transaction or Kafka batch also stores them queue by queue, instead of message by message.
   */
  countsSeparateMessages: 7,
  /**
   * The permission for a stream or queue is also checked when a user reaches it indirectly: through a group, through a
   * binding, or as a dead-letter target.
   */
  checksEveryPath: 7,
  /**
   * An operator policy can lower a stream's retention, but not raise it. This applies to policies that are set under
   * this version or a later one.
   */
  capsOnlyLower: 7,
  /** Dead letters count toward the quota of their source queue's creator. Users may purge their own (ADR 49). */
  countsDeadLettersForCreator: 7,
  /**
   * This version raises two Kafka limits: the records in a batch, and the length of a subscription's regular
   * expression.
   */
  hasHigherKafkaLimits: 7,
  /** A unique or debounced job holds its `dedupId` while it is in its queue (the attribute `dedupMode`). */
  hasJobIds: 7,
  /** A failed debounced job becomes a dead letter if its successor is ready behind it with the same key. */
  deadLettersSupersededJobs: 8,
  /**
   * From this version on, Redis values can be resident: the state holds their content in memory, and the state machine
   * runs commands and scripts on them.
   */
  hasResidentKeys: 7,
  /** LRANGE and LINDEX reach any position of a plain list. Only the number of elements in one reply is limited. */
  readsListsAtAnyDepth: 8,
  /**
   * A Redis transaction that exceeds a small budget is stopped, and sent again with a large one (ADR 67). Members report
   * the sizes of their heaps, from which its memory is derived.
   */
  hasLongAttempts: 8,
  /** A Redis transaction that needs a key from disk runs on for a while, to name the other keys that it probably needs. */
  looksAhead: 8,
  /** The error of a Redis command for a limit or a difference from Redis begins with REFUSED, and no longer with ERR. */
  marksRefusals: 8,
  /** The creations of Redis keys are recorded, so that WATCH notices a key that was created and deleted again. */
  recordsKeyCreations: 9,
  /**
   * No protocol deletes, purges or trims a queue or stream that it has never used, and Redis does not list one as a key.
   * At the upgrade, the existing policies are restricted to what AMQP has created.
   */
  sparesOtherProtocols: 10,
  /** `ifUnused` and `strict` share one definition of use (commands/deletion/in-use.ts), and `deleteStream` accepts `ifUnused`. */
  sharesDefinitionOfUse: 10,
  /** The SDK cannot delete an exchange to which the dead letters of a queue lead. */
  keepsDeadLetterExchanges: 10,
  /** The override of a queue's exact name is removed when a user with `manage` deletes the queue. */
  endsOverridesWithQueues: 10,
  /** No trim empties a protected stream, and no new limit removes the stored messages of a protected queue or stream. */
  protectsStoredMessages: 10,
  /** A Redis transaction may have `transactionCommandsMax` commands on resident keys, and `watchedKeysMax` watched keys. */
  allowsLargeTransactions: 9,
  /** The subscription and the assignment of a Kafka group's member may be larger than 64 KiB. */
  allowsLargeMemberData: 6,
  limitsTransactionPartitions: 6,
  /** A Kafka producer with a long transaction does not keep newer idle producers from being evicted. */
  evictsBehindLongTransactions: 6,
  /**
   * From this version on, users may have quotas for bytes on disk and for their Kafka and Redis state. A new key-value
   * store reserves capacity only for the limits that its declaration sets. The capacity that streams reserve is tracked
   * in counters, instead of being summed for each declaration.
   */
  countsUsage: 6,
  /** The cluster may have Kafka consumer groups, and nodes may report the members from which they got heartbeats. */
  hasConsumerGroups: 5,
  /** A queue may keep job results, and settle frames may carry a handler's progress, return value or error. */
  hasResults: 5,
  /**
   * The effect that announces the end of a job carries the job's result. Waiting callers need that copy, since the same
   * entry may evict the result from the state.
   */
  announcesResults: 6,
  /** `removeMessages` may name messages that a stream group has not read from its stream yet. */
  removesUnreadMessages: 6,
  /** A move from a stream group may include the messages that the group has not read from its stream yet. */
  movesUnreadMessages: 6,
  /**
   * The counts of a stream group's backlog and missed messages leave out the messages that the group's topic filter
   * (`match`) is known to exclude.
   */
  countsMatchingMessages: 6,
  /**
   * A receive may wait beyond its timeout while its stream group is backfilled. From this version on, the log entry
   * with the last backfill also answers the receive.
   */
  endsWaitsAfterBackfill: 6,
  /**
   * For the metrics, a settlement reports how long its delivery was processed. From this version on, it reports no time
   * if that delivery was already settled. Earlier versions could report the time of a later delivery instead.
   */
  timesNamedDelivery: 6,
  /**
   * A purge may include the messages that SQS receives hold, and a change of settings may be conditional on the queue's
   * current adapter settings (`protocol`).
   */
  hasDetachedDeliveries: 5,
  /**
   * A message that fails repeatedly in SQS receives goes to the back of its queue. Other consumers still see it at its
   * position.
   */
  movesFailingMessagesBack: 6,
  /**
   * An SQS receive from a standard queue (without `batchesKeys`) may get a message while another one with the same key
   * is in flight, unless the queue has `perKey` or `singleActive`.
   */
  receivesIgnoreKeyOrder: 6,
  /** A moved message remembers the queue in which it began, since its SQS `MessageId` may depend on that queue. */
  remembersFirstQueue: 6,
  /**
   * An SQS receive with `batchesKeys`, as from a FIFO queue, may get a redelivery while later messages with the same
   * key are in flight.
   */
  retriesWithinBatches: 6,
  /**
   * An SQS receipt can still settle its message after the message was delivered again, and can delete the message after
   * it has become a dead letter.
   */
  settlesLate: 6,
  /**
   * Messages that become dead letters in an SQS receive with `batchesKeys` stay ordered by their keys in the
   * dead-letter queue.
   */
  ordersDeadLettersByKey: 6,
  /**
   * A purge that includes detached deliveries also frees the dedup ids of messages that were sent to the queue by name.
   */
  purgesDedupIds: 6,
  /**
   * `deleteQueue` accepts `sources`, a list of queues that dead-letter to the deleted queue. These queues do not block
   * the deletion, which unsets their `deadLetter`, `maxAttempts` and `retry`.
   */
  releasesDeadLetterSources: 5,
  /**
   * If a full queue rejects a publish and dead-letters it, the dead letter is enqueued only at the end of the publish
   * frame. That matches its order key, which sorts after the frame's other messages.
   */
  ordersRefusedPublishes: 5,
  /** Exchanges route a dead letter also by the headers `x-first-death-*` and `x-last-death-*`. */
  routesByDeathHeaders: 9,
  /** `deleteQueue` and `deleteStream` accept `strict`, which refuses if there is any message, consumer or group. */
  deletesStrictly: 9,
  /** A deletion in `settleDetached` may be a tuple of numbers (`PackedSettlement`). */
  acceptsPackedDeletions: 9,
  /** Streams in memory have consumer groups, and a conversion moves the Redis groups of a stream with it. */
  hasResidentGroups: 9,
  /** A Redis group stores its `entries-read` when it reads or is moved, on disk and in memory (`entriesReadAt`). */
  storesEntriesRead: 10,
  /** A command may have `deadlineMs`, and is refused if the cluster's clock has passed that time. */
  refusesLateCommands: 10,
  /** A new virtual host is denied to the users whose wildcards stand for `/` (`isLimitedToKnownHosts`). */
  closesNewHosts: 10,
  /** The TTLs of keys, store values and messages count the time in which the cluster had no leader. */
  countsDowntime: 10,
  /** An outage counts from the highest clock of the last day, and causes the effect `outageCounted`. */
  remembersHighestClock: 11,
  /**
   * A failed message is deleted only if somebody has chosen that. The default dead-letter queue has no TTL, and gets the
   * dead letters without a route. The SDK inherits no deleting default of another protocol.
   */
  keepsFailedMessages: 10,
  /** A delayed exchange routes a message to queues when its delay ends. */
  routesAfterDelay: 10,
  /** The state records in which log entries each session has published. */
  indexesPublishes: 10,
  /** The schedules of a removed user wait for a new owner. A schedule records whether its last run was skipped. */
  keepsSchedules: 10,
  /** A trust rule can name the organization, the unit and the CA of a certificate. */
  hasAuthorityClaims: 10,
  /** A job's start, progress and error cause the effect `jobReported`. */
  announcesReports: 10,
  /** Permissions may have placeholders, and a session's user may be a principal with claims. */
  hasPlaceholders: 10,
  /** The permission `read` may have patterns for the keys of a stream or store. */
  hasKeyPatterns: 11,
  /** A user can have quotas for each of its identities. */
  hasIdentityQuotas: 10,
  /** All that a principal with claims causes counts toward its share of the quotas, and its keys share one turn. */
  widensShares: 11,
  /** A publish to many queues costs more of an entry's routing budget (`WIDE_ROUTE_COST`). */
  chargesWideRoutes: 11,
  /** A client can claim deliveries (`SettleOutcome.claimed`), which stay in flight if it is detached for its silence. */
  keepsClaimedDeliveries: 10,
  /** In one dispatch, the subscriptions of a session get consecutive messages each, instead of alternating. */
  fillsSubscriptionsInOrder: 10,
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

/** The lower limits that apply in machine versions without the rule `hasHigherLimits`. */
const previousLimits = {
  consumerPrefetchMax: limits.prefetchMax,
  consumersPerSessionMax: 4096,
  exclusiveQueuesPerSessionMax: 1024,
  bindingsPerQueueMax: 1024,
}

export function limitOf(rules: Rules, name: keyof typeof previousLimits): number {
  return (rules.hasHigherLimits ? limits : previousLimits)[name]
}
