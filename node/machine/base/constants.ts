/**
 * Constants that affect how entries are applied, apart from those in wire/limits.ts. Changing one requires a new
 * machine version, since replicas with different values would diverge (traps 31, 32).
 */

/**
 * The maximum number of messages, sessions or queues that deferred work and timers may process in one entry. The rest
 * waits for the next entry. The unacked deliveries of one consumer are processed together, and may exceed the limit.
 */
export const WORK_PER_ENTRY_MAX = 16_384

/**
 * The most work, mostly counted in messages, that a timer does before other due timers get their turn (since machine
 * version 4). Also the maximum number of receives that time out in one entry.
 */
export const TIMER_WORK_MAX = 4096

/**
 * The work units, out of WORK_PER_ENTRY_MAX, for each message that a timer must process individually, such as a message
 * with a key.
 */
export const SEPARATE_MESSAGE_WORK = 8

/**
 * Routing budget for the publishes of one entry. A range of messages with one topic costs one unit for each queue that
 * it reaches, and finding a route costs one unit for each binding or node of the pattern tree that is visited. The last
 * range may exceed the budget.
 */
export const ROUTING_PER_ENTRY_MAX = 1_048_576

/**
 * Outside a transaction, a range costs this many more units for each queue beyond `NARROW_ROUTE_QUEUES`. At one unit
 * each, an entry of messages with alternating topics to a thousand queues would take longer than an election timeout.
 * Such a range takes one to three microseconds for each queue, so an entry stays near a tenth of that timeout.
 */
export const WIDE_ROUTE_COST = 31
export const NARROW_ROUTE_QUEUES = 8

/**
 * The routing cost of a message with a key or a priority, for each queue after the first. Each queue needs memory for
 * such a message. The cost bounds that memory per entry, because the memory alarm can be raised only between entries.
 */
export const ORDERED_COPY_ROUTING_COST = 16

/**
 * The work limit of one Redis transaction, in the units of `ROUTING_PER_ENTRY_MAX`. It is a little more than the cost
 * of visiting all unacknowledged entries of Redis groups (redis/checks/work.ts).
 */
export const TRANSACTION_WORK_MAX = ROUTING_PER_ENTRY_MAX + 65_536
/**
 * The maximum number of ranges that one scan of a Redis stream may skip. A scan skips Kafka transaction markers,
 * aborted messages and deleted messages.
 */
export const SKIPPED_RANGES_MAX = 1_000
/**
 * How long an empty queue is kept if a Redis push has created it. It is not deleted at once, because another push often
 * follows.
 */
export const IDLE_LIST_KEPT_MS = 1_000
/**
 * How long an empty queue is kept if a Redis push has created it and its last message was moved to another list. Job
 * queue libraries move jobs in this way, and may push them back. The kept queue then still knows which end of the list
 * is its front.
 */
export const MOVED_LIST_KEPT_MS = 900_000
/**
 * The minimum time for which a new message stays in its queue if a blocked Redis pop waits for it, even if its TTL is
 * shorter. The pop needs a log entry of its own to take the message.
 */
export const POP_GRACE_MS = 1_000
/**
 * The most list names that all blocked Redis pops together may wait on. A pop beyond this limit is not recorded in the
 * state, so its node repeats it at intervals.
 */
export const BLOCKED_NAMES_MAX = 100_000

/**
 * The messages of a committed Kafka transaction are passed on to bound queues and streams. Each unit of that work costs
 * this much of `ROUTING_PER_ENTRY_MAX`.
 */
export const COMMITTED_ROUTING_COST = 32

/**
 * Routing budget for the dead letters that one entry republishes, counted as for publishes. The last range may exceed
 * the budget, and later ranges wait for the next entries.
 */
export const DEAD_LETTER_ROUTING_PER_ENTRY_MAX = 131_072

/**
 * Maximum number of queues, keys, consumers and bindings that the commands of one entry may visit. The last command may
 * exceed the limit by one scan.
 */
export const COMMAND_WORK_PER_ENTRY_MAX = 131_072

/** The cost of applying changed settings to one queue, in the unit of COMMAND_WORK_PER_ENTRY_MAX. */
export const SETTINGS_WORK = 8

/**
 * The most work units, out of WORK_PER_ENTRY_MAX, that one entry may spend on applying changed policies. The entry's
 * commands and the policy timer share this limit. It keeps a series of policy changes from blocking the event loop or
 * using up the budget of other commands.
 */
export const POLICY_WORK_PER_ENTRY_MAX = 4096

/** The cost of looking up one object's policies, without the regular expressions, in the unit of WORK_PER_ENTRY_MAX. */
export const POLICY_LOOKUP_WORK = 4

/** This many steps of a policy's regular expression cost one unit of WORK_PER_ENTRY_MAX. */
export const REGEX_STEPS_PER_WORK = 32

/**
 * Converts between two budgets, for a command that does a timer's work. One unit of WORK_PER_ENTRY_MAX costs this many
 * units of COMMAND_WORK_PER_ENTRY_MAX.
 */
export const TIMER_COMMAND_WORK = COMMAND_WORK_PER_ENTRY_MAX / WORK_PER_ENTRY_MAX

/** Reading this many bytes of an adapter's settings costs one unit of COMMAND_WORK_PER_ENTRY_MAX. */
export const PROTOCOL_BYTES_PER_WORK = 8

/** Maximum number of deliveries that one entry may dispatch. The next entries dispatch the remainder. */
export const ASSIGNMENTS_PER_ENTRY_MAX = 32_768

/**
 * Bounds the work of one settle frame. The frame may scan as many deliveries as its session has in flight, plus this
 * many. Only a frame that names the same deliveries repeatedly reaches the limit.
 */
export const SETTLE_ROWS_EXTRA_MAX = 1_048_576

/** Maximum number of nodes whose latest boot is stored. It is far above the size of any cluster. */
export const NODES_MAX = 1024

/**
 * Number of `openSession` commands that are remembered for each boot, to detect duplicates. It is far above the number
 * of commands that can be pending, since each belongs to a waiting client socket.
 */
export const OPENINGS_REMEMBERED_MAX = 4096

/**
 * The number of outcomes (rejections and results that the client has not seen yet) that a session may always retain,
 * even if the cluster-wide limit on outcomes is reached.
 */
export const OUTCOMES_RESERVED = 16

/**
 * Limits of the route cache: the number of topics, and the total number of queues or listeners in their routes. The
 * cache affects no result. A topic takes about 200 bytes.
 */
export const ROUTES_CACHED_MAX = 65_536
export const ROUTE_ITEMS_CACHED_MAX = 1_048_576

/** Maximum length of a destination (exchange and routing keys) whose route is cached. */
export const DESTINATION_CHARS_CACHED_MAX = 1024

/** The attempt counter of a delivery saturates at this value (u16 on the wire). */
export const ATTEMPTS_MAX = 65_535

/**
 * A timeout normally counts as a failure only if the client has reported that a handler started. From this attempt on,
 * the timeout of a consumer's oldest delivery counts without that report. So a message still reaches `maxAttempts` if
 * it never gets to a handler, or if its reports are always lost.
 */
export const UNSTARTED_ATTEMPTS_MAX = 20

/** In a queue without `maxAttempts`, a message that has failed this often causes a warning in the nodes' logs. */
export const FAILURES_REPORTED = 20

/**
 * Maximum number of dead-letter records (one for each queue and reason) of a message. Beyond it the oldest record is
 * dropped, except for the very first.
 */
export const DEAD_LETTER_RECORDS_MAX = 64

/**
 * Limits the copies of a dead letter that fans out more than once. For example, republishing it to 4 queues and then
 * from each to 5 more gives 20 copies. The count restarts when a consumer rejects the message.
 */
export const DEAD_LETTER_COPIES_MAX = 256

/** Maximum number of redrives, running or finished, that the state retains. */
export const REDRIVES_MAX = 100

/**
 * A command on a single message says where the message was last seen. If the message is no longer there, the command
 * scans the queue's in-flight messages and the messages that wait for a retry. The scan is skipped if their number
 * exceeds this limit.
 */
export const SINGLE_MESSAGE_SCAN_MAX = 16_384

/** A message that fails in an SQS receive moves to the back of its queue from this attempt on. */
export const MOVE_BACK_ATTEMPTS = 3

/**
 * The highest allowed `perKey.concurrency`. At this value, messages with the same key are not kept in order. It is the
 * default for SQS receives without the option `batchesKeys`, as from a standard queue.
 */
export const UNORDERED_CONCURRENCY = 1000

/**
 * If an SQS receive asks for at most this many messages, its deliveries are indexed by message. A late delete with the
 * receipt of an earlier delivery can then find the message while it is in flight again (state/sqs-receives.ts).
 */
export const INDEXED_RECEIVE_MAX = 10

/**
 * The most ready dead letters of one queue that are indexed by the id that they had in their source queue. An SQS
 * receipt from the source queue can delete a dead letter only if the dead letter is indexed.
 */
export const INDEXED_DEAD_LETTERS_MAX = 1_000_000

/**
 * One purge command deletes about this many of the messages that SQS receives hold. The client repeats the command
 * while more are left.
 */
export const DETACHED_DROPPED_MAX = 10_000

/** The work units for finding and removing one message. They count toward `COMMAND_WORK_PER_ENTRY_MAX`. */
export const SINGLE_MESSAGE_WORK = 1024

/** The cost of a unique or debounced job that replaces no earlier job. It counts toward `ROUTING_PER_ENTRY_MAX`. */
export const JOB_ID_ROUTING_COST = 32

/** The routing budget that a debounced job uses if it replaces a delayed one. */
export const DEBOUNCE_ROUTING_COST = 512

/**
 * The routing cost of a debounced job that replaces a ready job. It is high, because removing the ready job rebuilds a
 * block of the queue's list.
 */
export const READY_DEBOUNCE_ROUTING_COST = 2048

/** The most debounced jobs in one transaction, which one entry must apply as a whole. */
export const DEBOUNCED_PER_TRANSACTION_MAX = ROUTING_PER_ENTRY_MAX / READY_DEBOUNCE_ROUTING_COST

/**
 * The minimum interval between two checks of a stream for messages that exceed its retention age. In an idle cluster
 * each check costs a log entry.
 */
export const AGE_CHECK_MS_MIN = 1_000

/** Once a partition's tail has this many ranges of messages, the older ranges are sealed into a segment file. */
export const TAIL_RANGES_MAX = 100_000

/**
 * The most ranges and bytes in the tails of all streams together. Beyond these limits, messages are sealed into segment
 * files. This bounds what streams need in memory, in checkpoints and in the Raft log.
 */
export const ALL_TAILS_RANGES_MAX = 500_000
export const ALL_TAILS_BYTES_MAX = 256 * 1024 * 1024

/**
 * Once all streams together have this many segments, new segments get the largest size, whatever `segmentBytes` says.
 */
export const SMALL_SEGMENTS_MAX = 50_000

/** The most messages, and bytes, that a stream group may hold in its queue, not counting those in flight. */
export const GROUP_MESSAGES_MAX = 100_000
export const GROUP_BYTES_MAX = 64 * 1024 * 1024

/** A stream group reads about this many messages into its queue at once, enough for the largest `receive`. */
export const REFILL_MESSAGES = 1_000

/**
 * The most ranges of stream messages that refills of stream groups may visit. The first limit is for one refill, and
 * the second for all refills of one entry. A range whose topic must be matched counts once for each pattern of the
 * group.
 */
export const REFILL_WORK_MAX = 2_048
export const REFILL_WORK_PER_ENTRY_MAX = 16_384

/** Checking this many partitions for the next messages of a stream group is one unit of work, in any budget. */
export const PARTITIONS_PER_WORK = 8

/**
 * Limits the work of counting the backlogs of stream groups in one entry. One unit is matching the topic of one range
 * of messages against one pattern of a group.
 */
export const MATCHING_WORK_PER_ENTRY_MAX = 16_384

/**
 * A stream group records the offset ranges (spans) that its `match` filter excludes, so that its backlog count is
 * accurate. The first constant limits the spans of one group. The second is divided equally among all groups, and a
 * group adds no spans beyond its share. A group keeps its spans when new groups reduce that share, so 10,000 groups
 * hold about 700,000 spans at most.
 */
export const UNMATCHED_SPANS_PER_GROUP_MAX = 4_096
export const UNMATCHED_SPANS_SHARED = 100_000

/**
 * How far the leader backfills a stream group in advance. While the group still has ready messages, backfills stop once
 * it holds this many messages or bytes.
 */
export const BACKFILL_AHEAD_MESSAGES = 20_000
export const BACKFILL_AHEAD_BYTES = 8 * 1024 * 1024

/**
 * A receive that has timed out keeps waiting while its stream group is backfilled. The wait is extended in steps of
 * this length.
 */
export const BACKFILL_WAIT_MS = 100

/**
 * A receive may wait beyond its timeout while its stream group is backfilled. It gives up if no backfill takes effect
 * for this long, for example because the disk is full. The value allows for a busy node, which may need seconds for a
 * backfill. It stays below the SDK's default deadline, which is 30 seconds after the timeout.
 */
export const BACKFILL_STALL_MS = 20_000

/**
 * How long a Kafka group without members is kept. `OFFSETS_KEPT_MS` applies if the group has committed offsets, unless
 * its last commit gave another retention. `EMPTY_KAFKA_GROUP_KEPT_MS` applies if it has no offsets.
 */
export const OFFSETS_KEPT_MS = 7 * 24 * 3_600_000
export const EMPTY_KAFKA_GROUP_KEPT_MS = 10 * 60_000

/**
 * If none of a Kafka group's static members has joined a rebalance in time, the rebalance waits at least this much
 * longer.
 */
export const REJOIN_WAIT_MS_MIN = 1_000

/**
 * A seek of a stream group ends the group's deliveries. To bound that work, the seek is rejected if the group has more
 * messages in flight than this.
 */
export const SEEK_IN_FLIGHT_MAX = 16_384

/** How long a compacted stream keeps a key's older values, and the tombstones of deleted keys, if its limits allow. */
export const REPLACED_KEPT_MS = 5 * 60_000
export const TOMBSTONE_KEPT_MS = 24 * 3_600_000

/**
 * A key-value store keeps this many tombstones beyond its limits on keys, so that watchers see deletions even when the
 * store is full.
 */
export const TOMBSTONES_EXTRA = 256
/**
 * The maximum number of tombstones and replaced values that the store of Redis keys retains. Job queue libraries
 * produce many tombstones, since they delete a key for each job.
 */
export const REDIS_HISTORY_MAX = 50_000

/**
 * When all compacted streams together keep more than this many replaced messages (older values of a key), each
 * partition keeps only `REPLACED_KEPT_MIN` of them.
 */
export const ALL_REPLACED_MAX = 250_000
export const REPLACED_KEPT_MIN = 256

/** How many of a Kafka producer's latest batches in each partition are remembered, to detect duplicates. */
export const BATCHES_REMEMBERED = 5

/**
 * How long an idle Kafka producer is remembered: `PRODUCER_KEPT_MS` without a transactional id, and
 * `NAMED_PRODUCER_KEPT_MS` with one. At the cluster's limit, a producer may be evicted once it has been idle for
 * `PRODUCER_KEPT_MS_MIN`.
 */
export const PRODUCER_KEPT_MS = 24 * 3_600_000
export const NAMED_PRODUCER_KEPT_MS = 7 * 24 * 3_600_000
export const PRODUCER_KEPT_MS_MIN = 15 * 60_000

/** A Kafka producer that reaches this epoch gets a new producer id, so that epochs fit into a signed 16-bit number. */
export const PRODUCER_EPOCH_MAX = 32_766

/**
 * Deleting a dead-letter queue can unset the `deadLetter` setting of its source queues. This is the most source queues
 * that one deletion may change.
 */
export const RELEASED_SOURCES_MAX = 10_000

/** The work that one entry spends on failures and removals in flows. Visiting a job costs one unit. */
export const FLOW_WORK_PER_ENTRY_MAX = 16_384

/** The cost of finding a job's message and taking it out of its list, in the unit of FLOW_WORK_PER_ENTRY_MAX. */
export const FLOW_MESSAGE_WORK = 64

/** The cost of expiring or moving a message in a queue with many jobs of flows, in the unit of WORK_PER_ENTRY_MAX. */
export const FLOW_JOB_WORK = 16

/**
 * The results of child jobs are stored until their user's usage reaches this multiple of the quota `diskBytes`. The
 * quota itself would be too strict: a backlog may fill it, and the flows in that backlog must still be able to finish.
 */
export const FLOW_RESULTS_QUOTA_FACTOR = 2

/** A customer's private queue is stalled if it has not worked off as many messages as it held this long ago. */
export const STALLED_QUEUE_MS = 5_000
/** After its node was last reported silent, a queue has this much longer. The SDK takes about as long to leave a node. */
export const SILENT_NODE_EXCUSE_MS = 15_000
/** The first entry in each period of this length looks for stalled queues. */
export const STALLED_QUEUE_CHECK_MS = 1_000

/** The routing budget (`ROUTING_PER_ENTRY_MAX`) that is used for each job of a new flow. */
export const FLOW_JOB_ROUTING_COST = 32

/**
 * A `FanOutBuffer` is flushed when it has this many writers, since each takes several hundred bytes. The number decides
 * in which order queues receive the messages of a large batch.
 */
export const FAN_OUT_WRITERS_MAX = 2_048

/** Parsing and indexing a trust rule costs one work unit, and one more for this many characters. */
export const TRUST_CHARS_PER_WORK = 32
