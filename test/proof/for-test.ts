/** Clusters that end with their test. */
import { onTestFailed, onTestFinished } from 'vitest'
import { ProcessCluster } from './process-cluster.ts'

/**
 * The timeout of a test that restarts nodes. Publishes and sessions that must outlast a restart get it too, so that no
 * shorter deadline limits how long a node may take to start.
 */
export const HANG_MS = 600_000

/** If the test fails, the output of the nodes is printed. */
export async function startCluster(...args: Parameters<typeof ProcessCluster.start>): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start(...args)
  onTestFailed(() => console.info(cluster.report()))
  onTestFinished(() => cluster.stop())
  return cluster
}

/** What the previous release says to a finalized upgrade's data. It depends on which new format it reads first. */
export const REFUSAL =
  /version \d+ of the machine is unknown|install a newer release|format \d+ is unknown to this program/
