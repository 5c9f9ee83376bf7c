/**
 * Finds the limits that an import uncovers. An override or policy hides the settings below it, so removing it can put a
 * TTL or a length limit into effect that appears nowhere among the changes.
 */

import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { covers } from '../../../wire/model/permissions/patterns.ts'
import {
  amqpOverflows,
  intervalOf,
  isPolicyFor,
  type ListedPolicy,
  listedPolicyOf,
  type Policy,
} from '../../../wire/model/policies/policy.ts'
import { Regex } from '../../../wire/model/policies/regex.ts'
import { Namespace, prefixOf } from '../../../wire/model/virtual-host.ts'
import { type Fields, isSame, keyOf, type Row } from './rows.ts'

/** Rates a value. The lower the number, the sooner messages are removed. */
type Leniency = (value: unknown) => number

type Limit = readonly [field: string, policyKey: string, leniency: Leniency]

const encoder = new TextEncoder()
const byAmount: Leniency = Number
const unless = (removes: (value: unknown) => unknown) => (value: unknown) => (removes(value) ? 0 : Infinity)

/** The settings that remove messages. */
const LIMITS: readonly Limit[] = [
  ['settings.ttlMs', 'message-ttl', byAmount],
  ['settings.expiresMs', 'expires', byAmount],
  ['settings.maxLength', 'max-length', byAmount],
  ['settings.maxBytes', 'max-length-bytes', byAmount],
  ['settings.overflow', 'overflow', unless((value) => value === 'drop-oldest')],
  ['settings.deleteExpired', '', unless(Boolean)],
  ['settings.deadLetter', '', unless((value) => value === false || (value as Fields).drop)],
  ['retention.ageMs', 'max-age', byAmount],
  ['retention.bytes', 'max-length-bytes', byAmount],
]

/** The overrides and policies that apply to a queue or stream. Of the overrides, the first that has a field wins. */
interface Layers {
  readonly own: Row
  readonly overrides: readonly Row[]
  readonly policies: readonly Row[]
}

/** The policies in an export of 0.7.0 have `amqpOnly: false`, which nobody has chosen. */
const WIDENED = ', whose amqpOnly becomes false'

/** Says how to import although `uncoveredLimits` has returned these warnings. */
export function adviceFor(warnings: readonly string[]): string {
  return warnings.every((each) => each.includes(WIDENED))
    ? `remove "amqpOnly": false from the file, or first set the policy with --all-protocols`
    : 'change these limits in the file, or first remove the override or policy that hides them'
}

/** Returns a warning for each unchanged value that takes effect, and is stricter than the one before. */
export function uncoveredLimits(before: ReadonlyMap<string, Row>, after: ReadonlyMap<string, Row>): string[] {
  const isLayer = ({ kind }: Row) => kind === 'override' || kind === 'policy'
  if (![...before].some(([key, row]) => isLayer(row) && !isSame(row.fields, after.get(key)?.fields))) return []
  const [layersBefore, layersAfter] = [layersIn([...before.values()]), layersIn([...after.values()])]
  const affected = new Map<string, string[]>()
  for (const [key, row] of after) {
    if ((row.kind !== 'queue' && row.kind !== 'stream') || !before.has(key)) continue
    const [old, now] = [layersBefore(before.get(key)!), layersAfter(row)]
    for (const limit of LIMITS) {
      const [field, , leniency] = limit
      if (field.startsWith('retention.') !== (row.kind === 'stream')) continue
      const [was, is] = [inEffect(old, limit), inEffect(now, limit)]
      if (is === undefined || leniency(is.value) >= (was ? leniency(was.value) : Infinity)) continue
      // The plan itself shows a value that the import sets.
      const setter = before.get(keyOf(is.row))
      if (setter === undefined || !isSame(valueIn(setter, limit), is.value)) continue
      const cause = setter.fields.amqpOnly && !is.row.fields.amqpOnly ? WIDENED : ''
      const source = is.row === row ? 'as declared' : `from the ${is.row.kind} '${is.row.name}'${cause}`
      const text = `${field} ${JSON.stringify(is.value)}, ${source}, takes effect and may remove messages of the ${row.kind}`
      if (!affected.get(text)?.push(row.name)) affected.set(text, [row.name])
    }
  }
  return Array.from(
    affected,
    ([text, [first, ...others]]) => `${text} '${first}'${others.length > 0 ? ` and ${others.length} more` : ''}`,
  )
}

function inEffect({ own, overrides, policies }: Layers, limit: Limit): { row: Row; value: unknown } | undefined {
  const valuesOf = (rows: readonly Row[]) =>
    rows.map((row) => ({ row, value: valueIn(row, limit) })).filter(({ value }) => value !== undefined)
  const [, , leniency] = limit
  // A stream's policy wins over its declaration. For a queue, the lower amount applies.
  const others = valuesOf(own.kind === 'stream' ? [...policies, own] : [own, ...policies])
  if (own.kind === 'queue' && leniency === byAmount) others.sort((a, b) => Number(a.value) - Number(b.value))
  return valuesOf(overrides)[0] ?? others[0]
}

function valueIn({ fields }: Row, [field, key]: Limit): unknown {
  if (fields.definition === undefined) return fields[field] ?? undefined
  const value = (fields.definition as Fields)[key]
  return key === 'overflow' ? amqpOverflows[value as keyof typeof amqpOverflows] : (intervalOf(value) ?? value)
}

function layersIn(rows: readonly Row[]): (own: Row) => Layers {
  const ofKind = (wanted: string) => rows.filter(({ kind }) => kind === wanted)
  const prefixes = new Set(ofKind('virtual host').map(({ name }) => prefixOf(name)))
  const overrides = ofKind('override')
    .reverse()
    .sort((a, b) => specificityOf(b.name) - specificityOf(a.name))
  const policies = ['policy', 'operator policy'].map((kind) =>
    ofKind(kind)
      .sort((a, b) => Number(b.fields.priority) - Number(a.fields.priority) || (a.name < b.name ? -1 : 1))
      .map((row) => {
        const policy = listedPolicyOf(row.item as Policy)
        return { row, policy, regex: Regex.compile(policy.pattern) }
      }),
  )
  return (own) => {
    const { kind, name, fields } = own
    const host = Namespace.of(name, prefixes)
    const localName = encoder.encode(host.localName(name))
    const amqp = (fields['settings.amqp'] ?? fields.amqp) as Fields | undefined
    const type = kind === 'stream' ? kind : amqp?.['x-queue-type'] === 'quorum' ? 'quorum' : 'classic'
    const matches = ({ policy, regex }: { policy: ListedPolicy; regex: Regex | string }) =>
      policy.virtualHost === host.name &&
      (!policy.amqpOnly || amqp !== undefined) &&
      isPolicyFor(policy, type) &&
      regex instanceof Regex &&
      regex.matches(localName)
    const hasNoPolicies = name === DEAD_LETTERS || fields['group.stream'] || fields.keys || fields.compacted
    return {
      own,
      overrides: kind === 'queue' ? overrides.filter((each) => covers(each.name, name)) : [],
      policies: hasNoPolicies ? [] : policies.flatMap((all) => all.find(matches)?.row ?? []),
    }
  }
}

/** An override for a name wins over those for patterns, and of these the one with more fixed words. */
export function specificityOf(pattern: string): number {
  return /[*#]/.test(pattern)
    ? pattern.split('.').filter((word) => !/^[*#]$/.test(word)).length
    : Number.MAX_SAFE_INTEGER
}
