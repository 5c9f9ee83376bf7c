/**
 * The machine version that introduced each feature. The SDK, the adapters and the CLI look here before they use a
 * feature, since a cluster keeps its version until its upgrade is finalized. The state machine has its own table, in
 * node/machine/base/rules.ts.
 */
export const featureVersions = {
  messageAttributes: 4,
  /** Messages above 1 MiB. */
  largeMessages: 4,
  /** Sending to a queue by its name. */
  send: 4,
  transactions: 4,
  /** The outcomes `failed` and `postponed`, and error texts in settlements. */
  failures: 4,
  /** Dead letters, and queries such as `peek`. */
  deadLetters: 4,
  redrive: 4,
  /** Changes of a queue's settings. */
  queueConfiguration: 4,
  /** Commands such as `pause`. */
  queueOperations: 4,
  /** Settings by operators. */
  overrides: 4,
  route: 4,
  find: 4,
  /** Backups and definitions. */
  backups: 4,
  users: 4,

  streams: 5,
  schedules: 5,
  broadcasts: 5,
  /** The queue setting `results`. */
  jobResults: 5,
  /** A settlement carries the name and the stack trace of the handler's error. */
  errorDetails: 5,
  /** `list`, `get`, `remove`, `promote`, and `redrive` with `ids`. */
  singleMessages: 5,
  queueHistory: 5,
  /** TTLs above one year. */
  longTtl: 5,
  /** Quotas and denied patterns. */
  quotas: 5,
  accessKeys: 5,
  /** Virtual hosts, consistent-hash exchanges, and higher limits on consumers, bindings and exclusive queues. */
  virtualHosts: 5,
  /** All commands that the SQS adapter needs. */
  sqs: 5,

  flows: 6,
  policies: 6,
  /** Limits that operators set. */
  clusterLimits: 6,
  /** Metadata of users and virtual hosts. */
  metadata: 6,
  bucket: 6,
  /** Links, with the message attribute `partition` and the history of Raft terms. */
  links: 6,
  /** Every member answers other members' queries about itself. */
  memberQueries: 6,
  /** `read`, `write` and `configure`, prefix patterns, and SCRAM verifiers. */
  finePermissions: 6,
  /** The quotas for bytes on disk, and for the state of Kafka and Redis. */
  storageAndProtocolQuotas: 6,
  maxAttemptsOfMessages: 6,
  /** The search for the id of an SNS publish. */
  findByPublishId: 6,
  resultsByDedupId: 6,
  /** A group's unread messages can be removed and moved. */
  unreadMessages: 6,
  /**
   * A protocol's default settings stop applying once a second protocol uses the queue or stream, and a client that
   * needs a single partition can register as a reader of a stream.
   */
  sharedNames: 6,
  /** Deleting a queue suspends its SNS subscriptions instead of removing their bindings. */
  suspendedBindings: 6,
  /** Kafka groups of the type `consumer`. */
  kafkaConsumerProtocol: 6,
  /** An epoch for each transaction (KIP-890), and the fields `addsPartition` and `order` of a batch. */
  kafkaTransactionEpochs: 6,

  /** `batchRecordsMax` and `subscriptionRegexSizeMax`. */
  higherKafkaLimits: 7,
  /** Redis keys in memory, and scripts. */
  keyspace: 7,
  memoryAlarm: 7,
  /** Unique and debounced jobs. */
  uniqueJobs: 7,
  /** Flows can be resumed, and cancelled jobs are not retried. */
  resumedFlows: 7,
  purgeDeadLetters: 7,
  /** The message attributes `streamId`, `linkSource` and `skipsBindings`. */
  linkAttributes: 7,
  /** Denying a stream, queue or key also denies other objects that hold its messages. */
  deniedSources: 7,

  /** `transactionCommandsMax` and `watchedKeysMax`. */
  largeRedisTransactions: 9,
  /** Users that trust the identities of tokens and certificates. */
  trustRules: 9,
  /** The condition `strict` of deletions, and removals in dry runs. */
  pruning: 9,
  protectedNames: 9,
  backupTimes: 9,
  /** Short SQS receipt handles, and deletions as tuples. */
  packedReceipts: 9,
  /** Redis streams in memory have consumer groups. */
  residentGroups: 9,
  /** A raw Redis command may have `otherVoters`. */
  waitInScripts: 9,
} as const satisfies Record<string, number>
