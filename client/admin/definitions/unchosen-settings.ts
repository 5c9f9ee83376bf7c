/**
 * An old export's TTL for dead letters, and the absence of a dead-letter strategy, say nothing about what a file's author
 * wants. So an import neither applies them nor reports them as a difference.
 */
import { defaults } from '../../../wire/limits.ts'
import { STRATEGY } from '../../../wire/model/dead-letter-strategy.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import type { Definitions } from './definitions.ts'

/** Whether `withoutUnchosen` needs the cluster's definitions for this file. */
export function namesStrategy({ queues = [] }: Definitions): boolean {
  return queues.some(({ settings }) => (settings as StoredQueueSettings | undefined)?.amqp?.[STRATEGY] !== undefined)
}

export function withoutUnchosen(file: Definitions, cluster: Definitions | undefined): Definitions {
  const existing = new Map(cluster?.queues?.map(({ queue, settings }) => [queue, settings]))
  const queues = file.queues?.map((each) => {
    const settings = each.settings && chosenOf(each.queue, each.settings, existing.get(each.queue))
    return settings === undefined ? each : { ...each, settings }
  })
  return queues === undefined ? file : { ...file, queues }
}

function chosenOf(queue: string, wanted: StoredQueueSettings, present: StoredQueueSettings = {}): StoredQueueSettings {
  const { ttlMs, ...others } = wanted
  // Every export of the releases up to 0.7.0 has this TTL, which would delete failed messages.
  if (queue === DEAD_LETTERS && ttlMs === defaults.deadLetterTtlMs && present.ttlMs !== ttlMs) return others
  if (!wanted.amqp || present.amqp === undefined) return wanted
  if (wanted.amqp[STRATEGY] !== undefined) return wanted
  const { [STRATEGY]: _, ...rest } = wanted.amqp
  const strategy = present.amqp[STRATEGY]
  return { ...wanted, amqp: strategy === undefined ? rest : { ...rest, [STRATEGY]: strategy } }
}
