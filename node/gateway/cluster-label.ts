/**
 * The label of a cluster is the first part of its id, before the dot. Ids of messages begin with it, so that two
 * clusters that are bootstrapped one after the other never generate the same ids.
 *
 * Clusters that release 0.1.0 bootstrapped have no dot in their id. They have no label, and their message ids are
 * unchanged.
 */

/** The characters of a label. No dash, since dashes separate the parts of a message id. */
export const labelAlphabet = '0123456789abcdefghijklmnopqrstuvwxyz'
export const LABEL_CHARS = 8

export function labelledClusterId(label: string, rest: string): string {
  return `${label}.${rest}`
}

export function clusterLabel(clusterId: string): string | undefined {
  const dot = clusterId.indexOf('.')
  return dot === -1 ? undefined : clusterId.slice(0, dot)
}
