/** Describes the node's process for `admin.nodes` and the management API. */
import { availableParallelism, totalmem } from 'node:os'
import process from 'node:process'
import type { NodeResources } from '../../wire/model/management/member.ts'
import { systemClock } from '../base/clock.ts'

/** The node's uptime counts from this call. */
export function processDescriber(diskReserveBytes: number, descriptorsMax = 0): () => NodeResources['process'] {
  const startMs = systemClock.now()
  return () => ({
    pid: process.pid,
    uptimeMs: Math.floor(systemClock.now() - startMs),
    processors: availableParallelism(),
    descriptorsMax,
    memoryLimitBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    diskReserveBytes,
  })
}
