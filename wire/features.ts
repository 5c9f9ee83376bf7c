/**
 * The machine version that introduced each feature which the previous release lacks. The SDK, the adapters and the CLI
 * look here before they use one, since a cluster keeps its version until its upgrade is finalized. The state machine has
 * its own table, in node/machine/base/rules.ts.
 */
export const featureVersions = {
  /** The membership has the members' addresses, and nodes join and leave by themselves. */
  addresses: 10,
} as const satisfies Record<string, number>
