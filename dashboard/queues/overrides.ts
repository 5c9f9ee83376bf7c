/** Finds the operators' overrides from which a queue has its settings. */
import type { Client, QueueFigures, QueueOverride } from '../../client/browser.ts'
import type { May } from '../../wire/model/permissions/decisions.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'

/** The overrides that match the queue. Undefined if the user may not list them. */
export async function overridesOf({ admin }: Client, may: May, queue: string): Promise<QueueOverride[] | undefined> {
  return may('observe') ? (await admin.queueOverrides()).filter(({ queues }) => topicMatches(queues, queue)) : undefined
}

/** The pattern of the override that gives the queue this setting. Undefined if that override has the queue's own name. */
export function patternOf(
  overrides: readonly QueueOverride[] | undefined,
  queue: QueueFigures,
  setting: string,
): string | undefined {
  const isSource = ({ settings }: QueueOverride) =>
    JSON.stringify(settings[setting as keyof typeof settings]) === JSON.stringify(queue[setting])
  const patterns = overrides?.filter(isSource).map(({ queues }) => queues) ?? []
  return patterns.includes(queue.queue) ? undefined : patterns.at(-1)
}
