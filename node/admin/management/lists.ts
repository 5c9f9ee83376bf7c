/** Filters, sorts and paginates a list as RabbitMQ does. */
import { fieldOf } from './columns.ts'
import { badRequest } from './errors.ts'
import type { RegexFilter } from './regex-filter.ts'
import { RowList } from './response.ts'
import { sortAll, visitAll } from './slices.ts'

const PAGE_SIZE_DEFAULT = 100
const PAGE_SIZE_MAX = 500

export interface Named {
  readonly name: string
  readonly vhost?: string | undefined
}

type Key = string | number
/** Returns an item's row, or undefined if the item is gone. */
type Describe<Item> = (item: Item) => object | undefined

/** As in RabbitMQ, only the parameter `page` turns pagination on, and the filter `name` needs pagination. */
export async function arranged<Item extends Named>(
  all: Item[],
  query: URLSearchParams,
  regexes: RegexFilter,
  describe: Describe<Item> = (item) => item,
): Promise<RowList> {
  const paging = pagingOf(query)
  if (paging === undefined) return new RowList(rowsOf(await sorted(all, query, describe), describe))
  const { page, size } = paging
  const matches = await sorted(await filtered(all, query, regexes), query, describe)
  const pages = Math.ceil(matches.length / size)
  if (page > Math.max(pages, 1)) {
    throw badRequest(`Page out of range, page: ${page} page size: ${size}, len: ${matches.length}`, 'page_out_of_range')
  }
  const items = [...rowsOf(matches.slice((page - 1) * size, page * size), describe)]
  const counts = { total_count: all.length, filtered_count: matches.length, item_count: items.length }
  return new RowList(items, { ...counts, page, page_size: size, page_count: pages })
}

function pagingOf(query: URLSearchParams): { readonly page: number; readonly size: number } | undefined {
  const [page, size] = ['page', 'page_size'].map((name) => {
    const text = query.get(name)
    if (text !== null && !/^[+-]?\d{1,15}$/.test(text)) throw badRequest('Pagination parameters are invalid')
    return text === null ? undefined : Number(text)
  })
  if (page === undefined) return undefined
  if (page < 1 || (size !== undefined && (size < 1 || size > PAGE_SIZE_MAX))) {
    const reason = `Invalid pagination parameters: page number ${page}, page size ${size}`
    throw badRequest(reason, 'invalid_pagination_parameters')
  }
  return { page, size: size ?? PAGE_SIZE_DEFAULT }
}

async function filtered<Item extends Named>(
  all: Item[],
  query: URLSearchParams,
  regexes: RegexFilter,
): Promise<Item[]> {
  const name = query.get('name')
  if (!name) return all
  if (query.get('use_regex') === 'true') return await regexes.filter(name, all)
  const wanted = name.toLowerCase()
  const matches: Item[] = []
  await visitAll(all, (item) => item.name.toLowerCase().includes(wanted) && matches.push(item))
  return matches
}

/** Sorts items by the field that the query parameter `sort` names, then by virtual host and name. */
async function sorted<Item extends Named>(
  items: Item[],
  query: URLSearchParams,
  describe: Describe<Item>,
): Promise<Item[]> {
  const path = query.get('sort')?.split('.')
  const direction = query.get('sort_reverse') === 'true' ? -1 : 1
  // The sort keys are copied first, because a queue's statistics change between the time slices of the sort.
  const keyed: { readonly item: Item; readonly key: Key }[] = []
  await visitAll(items, (item) => {
    const value = path && fieldOf(describe(item), path)
    const key = typeof value === 'string' ? value : typeof value === 'object' ? 0 : Number(value ?? -1)
    keyed.push({ item, key })
  })
  const ordered = await sortAll(
    keyed,
    (a, b) =>
      direction *
      (compare(a.key, b.key) || compare(a.item.vhost ?? '', b.item.vhost ?? '') || compare(a.item.name, b.item.name)),
  )
  return ordered.map(({ item }) => item)
}

function compare(a: Key, b: Key): number {
  if (typeof a !== typeof b) return typeof a === 'number' ? -1 : 1
  return a === b ? 0 : a < b ? -1 : 1
}

function* rowsOf<Item>(items: readonly Item[], describe: Describe<Item>): Iterable<object> {
  for (const item of items) {
    const row = describe(item)
    if (row !== undefined) yield row
  }
}
