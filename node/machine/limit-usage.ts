/** Reports the limits that operators can set, with their present use. */
import { clusterLimits, type LimitName, type LimitUsage } from '../../wire/model/cluster-limits.ts'
import { clusterLimit, defaultLimit, limitNamesOf } from './base/cluster-limits.ts'
import { protocolLimits, protocolUsage } from './protocols.ts'
import type { State } from './state/state.ts'

const counters: Readonly<Record<LimitName, (state: State) => number>> = {
  queues: ({ queues }) => queues.size,
  partitions: ({ streamTotals }) => streamTotals.partitions,
  streamBindings: ({ streamBindings }) => streamBindings.size,
  storeKeys: ({ usage }) => usage.cluster.keys,
  storeBytes: ({ usage }) => usage.cluster.storeBytes,
  dedupIds: ({ dedup }) => dedup.size - dedup.accounts.released.ids + dedup.accounts.held.ids,
  flowJobs: ({ flows }) => flows.jobs,
  ...protocolUsage,
}

export function limitUsageOf(state: State): LimitUsage[] {
  const ofProtocols: { readonly [Name in LimitName]?: number | undefined } = protocolLimits(state)
  return limitNamesOf(state.rules).map((name) => {
    const { description, unit, highest, memoryEach } = clusterLimits[name]
    const limit = ofProtocols[name] ?? clusterLimit(state, name)
    const used = counters[name](state)
    return {
      name,
      description,
      unit,
      used,
      limit,
      byDefault: defaultLimit(state.rules, name),
      highest,
      memoryBytes: limit * memoryEach,
    }
  })
}
