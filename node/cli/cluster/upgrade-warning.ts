/** The warning that finalizing an upgrade stops publishers, because the new machine version has the memory alarm. */
import { featureVersions } from '../../../wire/features.ts'
import { isNearAlarm } from '../../../wire/model/management/memory.ts'
import type { ClusterView } from '../connect/cluster-view.ts'

export function upgradeWarningOf({ seen: { machine }, members }: ClusterView): string | undefined {
  if (machine === undefined || machine.version >= featureVersions.memoryAlarm) return undefined
  const full = members.filter(({ status }) => isNearAlarm(status?.memory))
  if (full.length === 0) return undefined
  const heaps = full.map(({ id, status }) => {
    const { liveBytes, limitBytes } = status!.memory!
    return `${id} (${Math.round((100 * liveBytes!) / limitBytes!)}%)`
  })
  return (
    `warning: the upgrade turns on the memory alarm, which refuses publishes while a heap is over 40% full. It concerns ` +
    `${heaps.join(', ')}. Consume or purge messages, or restart these nodes with a larger --max-old-space-size`
  )
}
