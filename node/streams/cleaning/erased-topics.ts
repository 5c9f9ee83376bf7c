/** Lists the topics whose removed records must also be erased from the log (node/checkpointing/log-eraser.ts). */
import type { ErasedTopic } from '../../checkpointing/log-eraser.ts'
import type { StreamsView } from '../../machine/index.ts'
import { cleanerSettingsOf } from './schedule.ts'

/** Kafka's default for `max.compaction.lag.ms`, which means no limit. */
const NO_LAG_MS = 2 ** 63

export function erasedTopics(streams: Pick<StreamsView, 'allMetadata' | 'everCleaned'>): ErasedTopic[] {
  return streams.allMetadata().flatMap(({ id, name, partitions, isCompacted, config }) => {
    const lagMsMax = isCompacted ? cleanerSettingsOf(config).lagMsMax : NO_LAG_MS
    if (lagMsMax >= NO_LAG_MS) return []
    let progress = 0
    for (let number = 0; number < partitions; number++) {
      const view = streams.everCleaned(name, number)
      if (view === undefined) continue
      const { cleanedTo, rewrittenTo, expiredTo } = view.cleaning
      progress += view.partition.first + cleanedTo + rewrittenTo + expiredTo
    }
    return { id, lagMsMax, progress }
  })
}
