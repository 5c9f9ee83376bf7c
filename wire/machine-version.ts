/**
 * Versions of the replicated machine. Each number stands for the rules by which entries are applied. The version in
 * effect is part of the replicated state. So old entries are always applied by the rules of their time, and nodes of
 * different releases agree. Every change of these rules gets a new number.
 */

/**
 * The oldest version under which a cluster serves: that of the previous release. Only the state machine and the readers
 * of stored formats know older ones.
 */
export const MACHINE_VERSION_MIN = 10
/** The version of a log that names none. */
export const FIRST_MACHINE_VERSION = 3
/** The newest version that this release supports. */
export const MACHINE_VERSION = 11

/**
 * The machine version that introduced each feature which the previous release lacks. The SDK, the adapters and the CLI
 * look here before they use one, since a cluster keeps its version until its upgrade is finalized. The state machine has
 * its own table, in node/machine/base/rules.ts.
 */
export const featureVersions = {
  /** The attribute `deadlineMs` of a store's writes. The SDK leaves it out until then. */
  writeDeadlines: 11,
  /** A private queue's acknowledgements may wait, since every node marks the deliveries that count toward a quota. */
  waitingAcks: 11,
  /** The patterns `#key:STREAM/PATTERN` of the permission `read`. */
  keyPatterns: 11,
  /** The option `throttled` of the query `connections`, which older nodes would ignore. */
  throttledFilter: 11,
} as const satisfies Record<string, number>
