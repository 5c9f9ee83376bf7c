/** Form fields for dialogs, and the functions that read their values. */

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'

interface FieldProps {
  readonly label: string
  readonly name: string
  /** The text that is shown while the field is empty. */
  readonly placeholder?: string | undefined
  readonly isRequired?: boolean
}

const verbatim = { autocomplete: 'off', autocapitalize: 'none', spellcheck: false } as const

export function TextField({ label, name, placeholder, isRequired, value }: FieldProps & { readonly value?: string }) {
  return (
    <label>
      {label}
      <input name={name} placeholder={placeholder} required={isRequired} defaultValue={value} {...verbatim} />
    </label>
  )
}

export function LinesField({ label, name, placeholder, isRequired, rows }: FieldProps & { readonly rows: number }) {
  return (
    <label>
      {label}
      <textarea name={name} placeholder={placeholder} required={isRequired} rows={rows} {...verbatim} />
    </label>
  )
}

export function NumberField({ label, name, placeholder, value }: FieldProps & { readonly value?: number | undefined }) {
  return (
    <label>
      {label}
      <input type="number" min={0} name={name} placeholder={placeholder} defaultValue={value} />
    </label>
  )
}

/** The length of each time unit in milliseconds, the largest unit first. */
const units = { days: 86_400_000, hours: 3_600_000, minutes: 60_000, seconds: 1_000, ms: 1 }

/** A number with a choice of units. `value` and `hintMs`, which the empty field shows in its unit, are milliseconds. */
export function DurationField(props: FieldProps & Partial<Record<'value' | 'hintMs', number | undefined>>) {
  const { label, name, placeholder, isRequired, value, hintMs } = props
  const first = value ?? hintMs
  const firstUnitMs = first ? Object.values(units).find((ms) => first % ms === 0)! : units.seconds
  const [unitMs, setUnitMs] = useState(firstUnitMs)
  return (
    <div class="duration">
      <label>
        {label}
        <input
          type="number"
          min={0}
          step="any"
          name={name}
          placeholder={hintMs === undefined ? placeholder : String(Number((hintMs / unitMs).toPrecision(12)))}
          required={isRequired}
          defaultValue={value === undefined ? undefined : value / firstUnitMs}
        />
      </label>
      <select
        name={`${name}.unit`}
        aria-label={`Unit of ${label}`}
        onChange={({ currentTarget }) => setUnitMs(Number(currentTarget.value))}
      >
        {Object.entries(units).map(([unit, ms]) => (
          <option key={unit} value={ms} selected={ms === unitMs}>
            {unit}
          </option>
        ))}
      </select>
    </div>
  )
}

interface SelectProps extends Pick<FieldProps, 'label' | 'name'> {
  /** The choices, as pairs of value and label. Without the prop `value`, the first choice is selected. */
  readonly options: readonly (readonly [value: string, label: string])[]
  readonly value?: string | undefined
  readonly onChange?: (value: string) => void
}

export function SelectField({ label, name, options, value, onChange }: SelectProps) {
  return (
    <label>
      {label}
      <select name={name} onChange={({ currentTarget }) => onChange?.(currentTarget.value)}>
        {options.map(([each, text]) => (
          <option key={each} value={each} selected={each === value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  )
}

export function CheckField({ name, children }: { readonly name: string; readonly children: ComponentChildren }) {
  return (
    <label class="choice">
      <input type="checkbox" name={name} />
      <span>{children}</span>
    </label>
  )
}

/** A collapsed section for form fields that most users do not change. */
export function MoreFields({ label, children }: { readonly label: string; readonly children: ComponentChildren }) {
  return (
    <details class="more">
      <summary>{label}</summary>
      {children}
    </details>
  )
}

export function textIn(values: FormData, name: string): string | undefined {
  return String(values.get(name) ?? '') || undefined
}

/** Returns the name in a form field, without the spaces around it that pasting often adds. */
export function nameIn(values: FormData, name: string): string {
  return String(values.get(name)).trim()
}

/** Returns the number in a form field, or undefined if the field is empty. A `DurationField` gives milliseconds. */
export function numberIn(values: FormData, name: string): number | undefined {
  const text = textIn(values, name)
  return text === undefined ? undefined : Math.round(Number(text) * Number(values.get(`${name}.unit`) ?? 1))
}

/** Reads lines of the form `name: value`, whose values are strings, or else one JSON object. Undefined if empty. */
export function pairsIn(values: FormData, name: string): Record<string, unknown> | undefined {
  const text = textIn(values, name)?.trim()
  if (!text) return undefined
  if (text.startsWith('{')) return parseJson(text, `The ${name} are`) as Record<string, unknown>
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== '')
  return Object.fromEntries(
    lines.map((line) => {
      const [, key, value] = /^\s*([^:\s][^:]*):(.*)$/.exec(line) ?? []
      if (key === undefined) throw new Error(`Each line of the ${name} must be 'name: value', and '${line}' is not.`)
      return [key.trim(), value!.trim()]
    }),
  )
}

/** Parses the JSON of a form field. `subject` begins the error message, such as `The body is`. */
export function parseJson(text: string, subject: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new Error(`${subject} not valid JSON: ${(error as Error).message}`)
  }
}
