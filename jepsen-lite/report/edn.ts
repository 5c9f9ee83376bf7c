/**
 * Writes events as EDN, in the form of Jepsen's operation maps, one map per line. Knossos, Elle's command line and
 * Clojure's own reader can read them. Names that are keywords in Jepsen are keywords here. All other strings stay
 * strings.
 */
import { type Event, type Json, NEMESIS } from '../history.ts'

/**
 * Formats an event as an EDN map, such as `{:index 0, :process 1, :type :invoke, :f :publish, :value nil, :time 12}`
 */
export function eventToEdn(event: Event): string {
  const process = event.process === NEMESIS ? ':nemesis' : ednOf(event.process)
  const at = event.at === undefined ? '' : `, :at ${ednOf(event.at)}`
  const error = event.error === undefined ? '' : `, :error ${ednOf(event.error)}`
  return `{:index ${event.index}, :process ${process}, :type :${event.type}, :f ${keyword(event.f)}, :value ${ednOf(event.value)}, :time ${ednOf(event.time)}${at}${error}}`
}

/** Writes any value of a history. Keys of maps become keywords if EDN allows it. */
export function ednOf(value: Json): string {
  if (value === null) return 'nil'
  if (typeof value === 'boolean') return String(value)
  if (typeof value === 'number') return number(value)
  if (typeof value === 'string') return string(value)
  if (Array.isArray(value)) return `[${value.map(ednOf).join(' ')}]`
  const pairs = Object.entries(value as { readonly [key: string]: Json })
  return `{${pairs.map(([key, each]) => `${keyword(key)} ${ednOf(each)}`).join(', ')}}`
}

/** EDN symbols without slash and colon, since these make namespaces. */
const KEYWORD = /^[A-Za-z*!_?$%&=<>][\w.*+!\-?$%&=<>#]*$/

function keyword(name: string): string {
  return KEYWORD.test(name) ? `:${name}` : string(name)
}

function number(value: number): string {
  if (!Number.isFinite(value)) return 'nil'
  if (!Number.isInteger(value)) return String(value)
  // An integer beyond 64 bits needs the suffix N. From 1e21 on JavaScript writes a floating-point number, which EDN
  // accepts.
  const text = value === 0 ? '0' : String(value)
  return Math.abs(value) >= 2 ** 63 && !text.includes('e') ? `${text}N` : text
}

const NAMED: Readonly<Record<string, string>> = {
  '"': '\\"',
  '\\': '\\\\',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
}

/** Control characters and halves of surrogate pairs are escaped, so that the file is UTF-8 and each event one line. */
const SPECIAL = /["\\\p{Cc}\p{Cs}\u2028\u2029]/gu

function string(text: string): string {
  const escaped = text.replace(
    SPECIAL,
    (character) => NAMED[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  return `"${escaped}"`
}
