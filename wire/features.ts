/**
 * The machine version that introduced each feature. The SDK, the adapters and the CLI look here before they use a
 * feature, since a cluster keeps its version until its upgrade is finalized. The state machine has its own table, in
 * node/machine/base/rules.ts.
 */
export const featureVersions = {
  streams: 5,
  /** Virtual hosts, consistent-hash exchanges, and higher limits on consumers, bindings and exclusive queues. */
  virtualHosts: 5,
  /** All commands that the SQS adapter needs. */
  sqs: 5,

  bucket: 6,
  /** Every member answers other members' queries about itself. */
  memberQueries: 6,
  /** `read`, `write` and `configure`, prefix patterns, and SCRAM verifiers. */
  finePermissions: 6,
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

  /** `transactionCommandsMax` and `watchedKeysMax`. */
  largeRedisTransactions: 9,
  /** Short SQS receipt handles, and deletions as tuples. */
  packedReceipts: 9,
  /** Redis streams in memory have consumer groups. */
  residentGroups: 9,
  /** A raw Redis command may have `otherVoters`. */
  waitInScripts: 9,
} as const satisfies Record<string, number>
