/**
 * Compares the arguments of a binding with the headers of a message. Both are in the text form that
 * wire/message/header-text.ts defines. The argument `x-match` says how many arguments must equal their headers: `all`
 * (the default) or `any`. Arguments whose names begin with `x-` do not count, unless `x-match` is `all-with-x` or
 * `any-with-x`.
 */

import { isObject, parseJson } from '../../../wire/guards.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { matchModes } from '../../../wire/model/exchange.ts'

/**
 * The value of a header or a binding argument, in a form that is cheap to compare. A value that JSON cannot represent
 * is an array with one string, and a value that is too long to compare is an empty array.
 */
type HeaderValue = null | boolean | number | string | readonly string[]

/** The headers of one message. Their text is parsed only when an exchange needs the values. */
export class Headers {
  readonly #text: string
  #values: ReadonlyMap<string, HeaderValue> | undefined

  constructor(text: string) {
    this.#text = text
  }

  get values(): ReadonlyMap<string, HeaderValue> {
    this.#values ??= readValues(this.#text) ?? new Map()
    return this.#values
  }
}

export function argumentsProblem(text: string): string | undefined {
  const values = readValues(text)
  if (values === undefined) return 'the arguments of the binding are not in the form of headers'
  for (const value of values.values()) {
    if (Array.isArray(value) && value.length === 0) return 'an argument of the binding is too long to be compared'
  }
  return undefined
}

export function matchProblem(text: string): string | undefined {
  const mode = readValues(text)?.get('x-match')
  if (mode === undefined || matchModes.includes(mode)) return undefined
  return `the argument x-match is none of ${matchModes.join(', ')}`
}

type Wanted = readonly [name: string, value: HeaderValue]

export class HeaderMatcher {
  readonly #isAny: boolean
  readonly #wanted: readonly Wanted[]

  constructor(text: string) {
    const values = readValues(text) ?? new Map<string, HeaderValue>()
    const mode = String(values.get('x-match') ?? 'all')
    const hasX = mode.endsWith('-with-x')
    this.#isAny = mode.startsWith('any')
    this.#wanted = [...values].filter(([name]) => name !== 'x-match' && (hasX || !name.startsWith('x-')))
  }

  /** The routing cost of this binding: the most comparisons that a message can take, plus one. */
  get cost(): number {
    return this.#wanted.length + 1
  }

  matches({ values }: Headers): boolean {
    const isEqual = ([name, value]: Wanted): boolean => {
      const given = values.get(name)
      // An argument without a value only requires the header to be present.
      return given !== undefined && (value === null || isSame(given, value))
    }
    return this.#isAny ? this.#wanted.some(isEqual) : this.#wanted.every(isEqual)
  }
}

function isSame(a: HeaderValue, b: HeaderValue): boolean {
  return Array.isArray(a) && Array.isArray(b) ? a.length > 0 && a[0] === b[0] : a === b
}

function readValues(text: string): ReadonlyMap<string, HeaderValue> | undefined {
  if (text === NO_HEADERS) return new Map()
  const values = parseJson(text)
  if (!isObject(values)) return undefined
  const fields = Object.entries(values)
  return fields.every(([, value]) => isHeaderValue(value)) ? new Map(fields as [string, HeaderValue][]) : undefined
}

function isHeaderValue(value: unknown): value is HeaderValue {
  if (Array.isArray(value)) return value.length === 0 || (value.length === 1 && typeof value[0] === 'string')
  return typeof value !== 'object' || value === null
}
