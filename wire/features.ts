/**
 * The machine version that introduced each feature which the previous release lacks. The SDK, the adapters and the CLI
 * look here before they use one, since a cluster keeps its version until its upgrade is finalized. The state machine has
 * its own table, in node/machine/base/rules.ts.
 */
export const featureVersions = {
  /** The state machine decides `ifUnused` for all protocols, and members tell which streams their clients follow. */
  sharedUse: 10,
  /** Leaders report the voters' clocks, so that TTLs count outages. */
  downtime: 10,
  pausedSchedules: 10,
  /** The query that names the queues with dead letters. */
  deadLetterQueues: 10,
  /** The settle outcome `claimed`, with which a blocked worker keeps its leases. */
  claimedDeliveries: 10,
  /** `configureQueue` can change a queue's `x-dead-letter-strategy`. */
  deadLetterStrategies: 10,
  /** The claims `o`, `ou` and `ca` in a trust rule for certificates. */
  authorityClaims: 10,
  /** Placeholders in the patterns of permissions. */
  placeholders: 10,
  /** Nodes relay a requester's feedback, which streams need, and list the responders. */
  requestFeedback: 10,
  /** The membership has the members' addresses, and nodes join and leave by themselves. */
  addresses: 10,
  /** The query `jobChange`, for `queue.watch`. */
  jobWatches: 10,
  /** Quotas for each identity of a user, such as those on rates. */
  identityQuotas: 10,
} as const satisfies Record<string, number>
