/** Clusters that end with their test. */
import { onTestFailed, onTestFinished } from 'vitest'
import { ProcessCluster } from './process-cluster.ts'

/** If the test fails, the output of the nodes is printed. */
export async function startCluster(...args: Parameters<typeof ProcessCluster.start>): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start(...args)
  onTestFailed(() => console.info(cluster.report()))
  onTestFinished(() => cluster.stop())
  return cluster
}
