/** `/api/queues`: one queue, or a list that is filtered, sorted and paginated as in RabbitMQ. */
import { fieldOf } from './columns.ts'
import { badRequest, notFound } from './errors.ts'
import { queueRows } from './queue-row.ts'
import type { RegexFilter } from './regex-filter.ts'
import { RowList } from './response.ts'
import { sortAll, visitAll } from './slices.ts'
import type { Call } from './source.ts'
import { type HostedQueue, View } from './view.ts'

const PAGE_SIZE_DEFAULT = 100
const PAGE_SIZE_MAX = 500

type Key = string | number
type Describe = (queue: HostedQueue) => object | undefined

export function showQueue(call: Call, vhost: string, name: string): object {
  const row = queueRows(call)(new View(call).queue(vhost, name))
  if (row === undefined) throw notFound()
  return row
}

/** As in RabbitMQ, only the parameter `page` turns pagination on, and the filter `name` needs pagination. */
export async function listQueues(call: Call, regexes: RegexFilter, vhost?: string): Promise<RowList> {
  const { query } = call
  const view = new View(call)
  if (vhost !== undefined) view.checkHost(vhost)
  const paging = pagingOf(query)
  const all: HostedQueue[] = []
  await view.visitQueues((queue) => all.push(queue), vhost)
  const describe = queueRows(call)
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

async function filtered(all: HostedQueue[], query: URLSearchParams, regexes: RegexFilter): Promise<HostedQueue[]> {
  const name = query.get('name')
  if (!name) return all
  if (query.get('use_regex') === 'true') return await regexes.filter(name, all)
  const wanted = name.toLowerCase()
  const matches: HostedQueue[] = []
  await visitAll(all, (queue) => queue.name.toLowerCase().includes(wanted) && matches.push(queue))
  return matches
}

/** Sorts queues by the field that the query parameter `sort` names, then by virtual host and name. */
async function sorted(queues: HostedQueue[], query: URLSearchParams, describe: Describe): Promise<HostedQueue[]> {
  const path = query.get('sort')?.split('.')
  const direction = query.get('sort_reverse') === 'true' ? -1 : 1
  // The sort keys are copied first, because the queues' statistics change between the time slices of the sort.
  const keyed: (HostedQueue & { readonly key: Key })[] = []
  await visitAll(queues, (queue) => {
    const value = path && fieldOf(describe(queue), path)
    const key = typeof value === 'string' ? value : typeof value === 'object' ? 0 : Number(value ?? -1)
    keyed.push({ vhost: queue.vhost, name: queue.name, counts: queue.counts, key })
  })
  return await sortAll(
    keyed,
    (a, b) => direction * (compare(a.key, b.key) || compare(a.vhost, b.vhost) || compare(a.name, b.name)),
  )
}

function compare(a: Key, b: Key): number {
  if (typeof a !== typeof b) return typeof a === 'number' ? -1 : 1
  return a === b ? 0 : a < b ? -1 : 1
}

function* rowsOf(queues: readonly HostedQueue[], describe: Describe): Iterable<object> {
  for (const queue of queues) {
    const row = describe(queue)
    if (row !== undefined) yield row
  }
}
