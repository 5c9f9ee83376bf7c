/** The settings of a queue: as texts, and as the fields of dialogs. */

import type { QueueChanges, QueueOptions } from '../../client/browser.ts'
import { defaults } from '../../wire/limits.ts'
import { DEFAULT_RESULTS_MAX } from '../../wire/model/job.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import { defaultRetryRule, type QueueSettingName, type Rate } from '../../wire/model/queue-settings.ts'
import { count, exactBytes, exactDuration } from '../format.ts'
import { DurationField, NumberField, numberIn, SelectField, TextField, textIn } from '../parts/fields.tsx'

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

export const settingEntries = Object.entries(settings) as [QueueSettingName, Setting<unknown>][]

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

interface SettingFieldsProps {
  readonly values?: Readonly<Record<string, unknown>>
  /** The settings in effect, which empty fields show in gray. */
  readonly current?: Readonly<Record<string, unknown>>
}

export function SettingFields({ values = {}, current = {} }: SettingFieldsProps) {
  return (
    <div class="fields">
      {settingEntries.map(([name, { label, unset, defaultMs, text, field }]) => {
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
    settingEntries.flatMap(([name, { field }]) => {
      if (field === undefined) return []
      const value = field === 'number' || field === 'duration' ? numberIn(values, name) : textIn(values, name)
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
