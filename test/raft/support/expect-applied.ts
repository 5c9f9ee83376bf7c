/** The checks at the end of scenarios. */
import { expect } from 'vitest'
import type { Cluster } from './cluster.ts'

/** What each member that is up has applied. */
export function texts(cluster: Cluster): string[][] {
  return [...cluster.nodes.values()].filter((node) => node.isUp).map((node) => node.appliedTexts)
}

/** Checks that every member that is up has soon applied exactly these. */
export function expectApplied(cluster: Cluster, expected: readonly string[]): void {
  cluster.tick(25)
  for (const applied of texts(cluster)) expect(applied).toEqual(expected)
}
