/** The settings of a queue: as a table, and as the fields of dialogs. */

import type { Client, QueueChanges, QueueFigures, QueueOptions, QueueOverride } from '../../client/browser.ts'
import { defaults } from '../../wire/limits.ts'
import { DEFAULT_RESULTS_MAX } from '../../wire/model/job.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import type { May } from '../../wire/model/permissions/decisions.ts'
import { policyText } from '../../wire/model/policies/policy.ts'
import { defaultRetryRule, type QueueSettingName, type Rate } from '../../wire/model/queue-settings.ts'
import { count, exactBytes, exactDuration } from '../format.ts'
import { Action, failAfter } from '../parts/action.tsx'
import { DurationField, NumberField, numberIn, SelectField, TextField, textIn } from '../parts/fields.tsx'
import { Table } from '../parts/list.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'
import { overridesOf, patternOf } from './overrides.ts'
import { RemovalWarning } from './removal-warning.tsx'

interface Setting<Value> {
  readonly label: string
  /**
   * Describes what applies while the setting is not set. Without this text the table shows the setting only if it is
   * set.
   */
  readonly unset?: string
  readonly defaultMs?: number
  readonly text: (value: Value) => string
  /**
   * The type of the form field that changes the setting. An array lists the choices. Without a field, only the SDK and
   * the CLI can change the setting.
   */
  readonly field?: 'number' | 'duration' | 'text' | readonly string[]
}

const yesOrNo = (value: boolean) => (value ? 'yes' : 'no')
const pairs = (values: object) =>
  Object.entries(values)
    .map(([name, value]) => `${name}: ${value}`)
    .join(', ') || 'none'

export const rateText = ({ count: messages, perMs }: Rate) => `${count(messages)} / ${exactDuration(perMs)}`

const settings: { readonly [Name in QueueSettingName]: Setting<NonNullable<QueueOptions[Name]>> } = {
  maxAttempts: { label: 'Maximum attempts', unset: 'no limit', text: count, field: 'number' },
  retry: {
    label: 'Backoff',
    unset: `the client’s; with maximum attempts ${retryText({})}`,
    text: retryText,
  },
  visibilityTimeoutMs: {
    label: 'Visibility timeout',
    unset: exactDuration(defaults.visibilityTimeoutMs),
    defaultMs: defaults.visibilityTimeoutMs,
    text: exactDuration,
    field: 'duration',
  },
  ttlMs: { label: 'Message TTL', unset: 'none', text: exactDuration, field: 'duration' },
  deleteExpired: { label: 'Delete expired messages', text: yesOrNo },
  deadLetter: { label: 'Dead letters go to', unset: DEAD_LETTERS, text: deadLetterText, field: 'text' },
  overflow: { label: 'Overflow', unset: 'none', text: String, field: ['reject', 'drop-oldest', 'reject-dead-letter'] },
  maxLength: { label: 'Maximum length', unset: 'no limit', text: count, field: 'number' },
  maxBytes: { label: 'Maximum bytes', unset: 'no limit', text: exactBytes, field: 'number' },
  rate: { label: 'Rate limit', unset: 'no limit', text: rateText },
  perKey: {
    label: 'For each key',
    unset: '1 at a time',
    text: ({ concurrency = 1, rate }) => `${count(concurrency)} at a time${rate ? `, ${rateText(rate)}` : ''}`,
  },
  singleActive: { label: 'Single active consumer', unset: 'no', text: yesOrNo },
  maxPriority: { label: 'Maximum priority', unset: 'no limit', text: count },
  expiresMs: { label: 'Expires when unused for', unset: 'never', text: exactDuration, field: 'duration' },
  results: {
    label: 'Results of jobs',
    unset: 'not kept',
    text: ({ ttlMs, max = DEFAULT_RESULTS_MAX }) => `the last ${count(max)}, for ${exactDuration(ttlMs)}`,
  },
  durable: { label: 'Durable', text: yesOrNo },
  exclusive: { label: 'Exclusive', text: yesOrNo },
  amqp: { label: 'AMQP declaration', text: pairs },
  protocol: { label: 'Protocol settings', text: ({ name, values }) => `${name} (${pairs(values)})` },
}

const entries = Object.entries(settings) as [QueueSettingName, Setting<unknown>][]

function retryText(rule: NonNullable<QueueOptions['retry']>): string {
  const { initialMs, factor, maxMs } = { ...defaultRetryRule, ...rule }
  return `${exactDuration(initialMs)}, × ${factor} up to ${exactDuration(maxMs)}`
}

export function deadLetterText(to: NonNullable<QueueOptions['deadLetter']>): string {
  if (typeof to === 'string') return to
  if (to === false || 'drop' in to) return 'nowhere: they are deleted'
  if ('topic' in to) return `the topic ${to.topic}`
  const exchange = to.exchange === '' ? 'the default exchange' : `the exchange ${to.exchange}`
  return to.key === undefined ? exchange : `${exchange}, with the key ${to.key}`
}

interface SettingsProps {
  readonly queue: QueueFigures
  readonly overrides: readonly QueueOverride[] | undefined
}

export function SettingsTable({ queue }: { readonly queue: QueueFigures }) {
  const client = useClient()
  const may = useMay()
  const poll = usePoll(async () => ({ overrides: await overridesOf(client, may, queue.queue) }), 2 * SECOND)
  const overrides = poll.value?.overrides
  const columns = [{ label: 'Setting' }, { label: 'Value' }, { label: 'Set by' }, { label: 'Option', isMinor: true }]
  return (
    <>
      <Table columns={columns}>
        {entries.map(([name, { label, unset, text }]) => {
          const value = queue[name]
          if (value === undefined && unset === undefined) return null
          return (
            <tr key={name} class={value === undefined ? 'quiet' : ''}>
              <th scope="row">{label}</th>
              <td class="name">{value === undefined ? unset : text(value)}</td>
              <td>{sourceOf({ queue, overrides }, name, value)}</td>
              <td class="minor">
                <code>{name}</code>
              </td>
            </tr>
          )
        })}
      </Table>
      {may('manage') && poll.value && (
        <p class="buttons">
          <OverrideSettings queue={queue} overrides={overrides} />
        </p>
      )}
    </>
  )
}

/** Names the source of a setting's value: an operator's override, a policy, the declaration or the default. */
function sourceOf({ queue, overrides }: SettingsProps, name: string, value: unknown): string {
  if (isOverridden(queue, name)) {
    const pattern = patternOf(overrides, queue, name)
    return pattern === undefined ? 'operator' : `operator, by the pattern ${pattern}`
  }
  if (name === 'deadLetter' && queue.deadLetterRefusal) return `declaration, but refused: ${queue.deadLetterRefusal}`
  return policyText(queue.policies, name) ?? (value === undefined ? 'default' : 'declaration')
}

function isOverridden({ overridden }: QueueFigures, name: string): boolean {
  return overridden?.includes(name) ?? false
}

function OverrideSettings({ queue, overrides }: SettingsProps) {
  const client = useClient()
  const may = useMay()
  const before = Object.fromEntries(
    entries.flatMap(([name, { field }]) => {
      const value = queue[name]
      // A form field cannot show a dead-letter route, so the form leaves such a setting unchanged.
      const isOwn = isOverridden(queue, name) && patternOf(overrides, queue, name) === undefined
      const isShown = field !== undefined && isOwn && ['number', 'string'].includes(typeof value)
      return isShown ? [[name, value]] : []
    }),
  )
  const override = async (values: FormData) => {
    const after: Readonly<Record<string, unknown>> = settingsIn(values)
    const changed = entries.filter(([name]) => after[name] !== before[name])
    if (changed.length === 0) return 'Nothing has changed.'
    await client.admin.setQueues(queue.queue, Object.fromEntries(changed.map(([name]) => [name, after[name] ?? null])))
    const emptied = changed.map(([name]) => name).filter((name) => after[name] === undefined)
    return `The overrides of ${queue.queue} are changed.${await overriddenText(client, may, queue.queue, emptied)}`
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
export async function overriddenText(
  client: Client,
  may: May,
  name: string,
  asked: readonly string[],
): Promise<string> {
  if (asked.length === 0) return ''
  const [queue, overrides] = await Promise.all([
    client.queue(name).stats({ consistent: true }),
    overridesOf(client, may, name),
  ]).catch(failAfter('the change is made'))
  return entries
    .filter(([setting]) => asked.includes(setting) && isOverridden(queue, setting))
    .map(([setting, { label, text }]) => {
      const pattern = patternOf(overrides, queue, setting)
      return ` But “${label}” is ${text(queue[setting])}, by an operator’s override${pattern === undefined ? '' : ` for the pattern ${pattern}`}.`
    })
    .join('')
}

interface SettingFieldsProps {
  readonly values?: Readonly<Record<string, unknown>>
  /** The settings in effect, which empty fields show in gray. */
  readonly current?: Readonly<Record<string, unknown>>
}

export function SettingFields({ values = {}, current = {} }: SettingFieldsProps) {
  return (
    <div class="fields">
      {entries.map(([name, { label, unset, defaultMs, text, field }]) => {
        const value = values[name]
        const placeholder = value !== undefined ? '' : current[name] === undefined ? unset! : text(current[name])
        const props = { label, name, placeholder, value: value as never }
        if (field === undefined) return null
        if (field === 'number') return <NumberField key={name} {...props} />
        if (field === 'duration') {
          const hintMs = value === undefined ? ((current[name] as number | undefined) ?? defaultMs) : undefined
          return <DurationField key={name} {...props} hintMs={hintMs} />
        }
        if (field === 'text') return <TextField key={name} {...props} />
        const choices = field.map((choice) => [choice, choice] as const)
        return <SelectField key={name} {...props} options={[['', placeholder && `(${placeholder})`], ...choices]} />
      })}
    </div>
  )
}

export function settingsIn(values: FormData): QueueChanges {
  return Object.fromEntries(
    entries.flatMap(([name, { field }]) => {
      if (field === undefined) return []
      const value = field === 'number' || field === 'duration' ? numberIn(values, name) : textIn(values, name)
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
