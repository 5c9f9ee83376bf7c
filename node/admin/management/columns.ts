/**
 * Selects fields of response rows. The query parameters `columns` and `sort` name them by paths such as
 * `message_stats.publish_details.rate`.
 */
import { badRequest } from './errors.ts'

/** The maximum length of the parameter `columns`. It is limited because the work for each row grows with it. */
const COLUMNS_CHARS_MAX = 4_000

type Fields = Readonly<Record<string, unknown>>
/** The selected fields of an object. `true` selects a field with all that it contains. */
type Selection = Map<string, Selection | true>

/** Returns a function that reduces a row to the requested columns. Unknown columns are ignored. */
export function columnsOf(query: URLSearchParams): (row: object) => object {
  const columns = query.get('columns')
  if (!columns) return (row) => row
  if (columns.length > COLUMNS_CHARS_MAX) throw badRequest(`columns has more than ${COLUMNS_CHARS_MAX} characters`)
  const selection: Selection = new Map()
  for (const column of columns.split(',')) add(selection, column.split('.'))
  return (row) => select(row, selection) as object
}

export function fieldOf(row: unknown, path: readonly string[]): unknown {
  let value = row
  for (const name of path) {
    if (!hasFields(value) || !Object.hasOwn(value, name)) return undefined
    value = value[name]
  }
  return value
}

function add(selection: Selection, path: readonly string[]): void {
  let parent = selection
  for (const name of path.slice(0, -1)) {
    const child = parent.getOrInsertComputed(name, () => new Map())
    if (child === true) return
    parent = child
  }
  parent.set(path.at(-1)!, true)
}

function select(value: unknown, selection: Selection | true): unknown {
  if (selection === true || !hasFields(value)) return value
  if (Array.isArray(value)) return value.map((item) => select(item, selection))
  const names = Object.keys(value).filter((name) => selection.has(name))
  return Object.fromEntries(names.map((name) => [name, select(value[name], selection.get(name)!)]))
}

function hasFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null
}
