/** The action that overrides the settings of a queue, and the words for an override that wins. */
import type { Queue, QueueFigures } from '../../client/browser.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { useClient } from '../session.ts'
import { RemovalWarning } from './removal-warning.tsx'
import { SettingFields, settingEntries, settingsIn } from './settings.tsx'

export function OverrideSettings({ queue }: { readonly queue: QueueFigures }) {
  const client = useClient()
  const before = Object.fromEntries(
    settingEntries.flatMap(([name, { field }]) => {
      const value = queue[name]
      const isOwn = queue.overriddenBy?.[name] === queue.queue
      // A form field cannot show a dead-letter route, so the form leaves such a setting unchanged.
      const isShown = field !== undefined && isOwn && ['number', 'string'].includes(typeof value)
      return isShown ? [[name, value]] : []
    }),
  )
  const override = async (values: FormData) => {
    const after: Readonly<Record<string, unknown>> = settingsIn(values)
    const changed = settingEntries.map(([name]) => name).filter((name) => after[name] !== before[name])
    refuseIf(changed.length === 0, 'all fields are as they were')
    await client.admin.setQueues(queue.queue, Object.fromEntries(changed.map((name) => [name, after[name] ?? null])))
    const emptied = changed.filter((name) => after[name] === undefined)
    return `The overrides of ${queue.queue} are changed.${await overriddenText(client.queue(queue.queue), emptied)}`
  }
  return (
    <Action
      label="Override settings"
      question="These values take precedence over what applications declare. Empty a field to remove the queue’s own override. Those of patterns stay."
      fields={
        <RemovalWarning queue={queue} settingsIn={settingsIn}>
          <SettingFields values={before} current={queue} />
        </RemovalWarning>
      }
      run={override}
    />
  )
}

/** Sentences to append to a result: which of these settings the queue has from an override. */
export async function overriddenText(queue: Queue, asked: readonly string[]): Promise<string> {
  // The change is made, also if the stats cannot be read.
  const stats = asked.length > 0 && (await queue.stats({ consistent: true }).catch(() => undefined))
  if (!stats) return ''
  return settingEntries
    .filter(([setting]) => asked.includes(setting) && stats.overridden?.includes(setting))
    .map(([setting, { label, text }]) => {
      const pattern = patternOf(stats, setting)
      return ` But “${label}” is ${text(stats[setting])}, by an operator’s override${pattern === undefined ? '' : ` for the pattern ${pattern}`}.`
    })
    .join('')
}

/** The pattern of the override that gives the queue this setting. Undefined if that override has the queue's own name. */
export function patternOf({ queue, overriddenBy }: QueueFigures, setting: string): string | undefined {
  return overriddenBy?.[setting] === queue ? undefined : overriddenBy?.[setting]
}
