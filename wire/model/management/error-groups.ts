/** Groups dead letters by their errors, and finds those with an error, for the dashboard and the CLI alike. */
import { groupsOf } from '../../collections/groups-of.ts'

interface Failure {
  readonly reason: string
  readonly error?: string | undefined
  readonly errorName?: string | undefined
}

interface ErrorGroup<Item> {
  /** The whole text of the error, with `#` for each number or id that varies from message to message. */
  readonly error: string
  readonly items: readonly Item[]
}

/** A word with this many values or fewer is never masked, since each value may be another cause, as a status code is. */
const VALUES_KEPT = 10
const MASK = '#'
const WORDS = /([\w-]+)/

/** The text in which a search for an error looks, such as `RangeError: too large`. */
export function errorTextOf({ errorName, error }: Omit<Failure, 'reason'>): string {
  return [errorName, error].filter(Boolean).join(': ')
}

/** The error as a group shows it before masking. */
export function errorLabelOf(failure: Failure): string {
  return errorTextOf(failure) || `(${failure.reason}, without an error)`
}

/** Groups by `error`, which comes from `errorLabelOf`. The largest group is first, and each keeps the order of `items`. */
export function groupByError<Item extends { readonly error: string }>(items: readonly Item[]): ErrorGroup<Item>[] {
  const shapeOf = ({ error }: Item) =>
    error
      .split(WORDS)
      .map((part) => (hasDigit(part) ? '0' : part))
      .join('')
  return groupsOf(items, shapeOf)
    .flatMap((alike) => {
      const varying = varyingParts(alike)
      const labelled = alike.map((item) => ({ item, error: masked(item.error, varying) }))
      return groupsOf(labelled, ({ error }) => error)
    })
    .map((group) => ({ error: group[0]!.error, items: group.map(({ item }) => item) }))
    .sort((a, b) => b.items.length - a.items.length)
}

/** Returns a test for the errors that contain the text in any case, or belong to the group that has this text. */
export function errorMatcher(text: string): (failure: Failure) => boolean {
  const sought = text.toLowerCase()
  const wanted = sought.split(MASK)
  return (failure) =>
    errorTextOf(failure).toLowerCase().includes(sought) || fitsGroup(errorLabelOf(failure).toLowerCase(), wanted)
}

/** Whether the error consists of these texts, with a number, an id or the mask itself between each two. */
function fitsGroup(error: string, [first, ...others]: readonly string[]): boolean {
  if (!error.startsWith(first!)) return false
  const next = /#|[\w-]+/y
  next.lastIndex = first!.length
  for (const text of others) {
    const [word] = next.exec(error) ?? []
    if (word === undefined || !(word === MASK || hasDigit(word)) || !error.startsWith(text, next.lastIndex))
      return false
    next.lastIndex += text.length
  }
  return next.lastIndex === error.length
}

/**
 * The positions of the words that vary from message to message. Many messages may have more than a few status codes,
 * but far fewer of them than ids, so the limit rises with the square root of their number.
 */
function varyingParts(alike: readonly { readonly error: string }[]): Set<number> {
  const valuesMax = Math.max(VALUES_KEPT, 2 * Math.sqrt(alike.length))
  const values: Set<string>[] = []
  for (const { error } of alike)
    for (const [i, part] of error.split(WORDS).entries()) {
      values[i] ??= new Set()
      if (values[i].size <= valuesMax) values[i].add(part)
    }
  return new Set(values.flatMap(({ size }, i) => (size > valuesMax ? i : [])))
}

function masked(error: string, positions: ReadonlySet<number>): string {
  return error
    .split(WORDS)
    .map((part, i) => (positions.has(i) ? MASK : part))
    .join('')
}

function hasDigit(part: string): boolean {
  return /\d/.test(part)
}
