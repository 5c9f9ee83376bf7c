/** The options and results of the paginated lists of queues and connections, and of `admin.history`. */

import { MeshError } from '../../wire/errors.ts'
import type { HistoryRow, QueryRequest } from '../../wire/frames/queries.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { flag, wholeNumber } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'

/** The highest `limit` of `admin.queuePage` and `admin.connections`: a node lists no more than this in one page. */
export const ROWS_MAX = 500

/**
 * The sort key of `queuePage`. `published`, `delivered` and `settled` sort by the current rates. `age` sorts by the age
 * of the oldest message, and `failed` by the field `recentFailures`.
 */
export type QueueOrder =
  | 'name'
  | 'ready'
  | 'unsettled'
  | 'delayed'
  | 'blocked'
  | 'consumers'
  | 'published'
  | 'delivered'
  | 'settled'
  | 'age'
  | 'failed'
/** The sort key of `connections`. */
export type ConnectionOrder = 'client' | 'node' | 'consumers' | 'unsettled'

const queueOrders: readonly QueueOrder[] = [
  'name',
  'ready',
  'unsettled',
  'delayed',
  'blocked',
  'consumers',
  'published',
  'delivered',
  'settled',
  'age',
  'failed',
]
const connectionOrders: readonly ConnectionOrder[] = ['client', 'node', 'consumers', 'unsettled']

export interface PageOptions {
  /** Only rows whose names contain this string, ignoring case. Default: all rows. */
  readonly search?: string | undefined
  /** With `true` the highest values come first. Default `false`. */
  readonly descending?: boolean | undefined
  /** The number of rows to skip. Default 0. */
  readonly offset?: number | undefined
  /** The maximum number of rows to return, from 0 to 500. Default 50. */
  readonly limit?: number | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `admin.queuePage`. */
export interface QueuePageOptions extends PageOptions {
  /** Only the queue of this name. Default: all queues. */
  readonly queue?: string | undefined
  /** The sort key. Default `name`. */
  readonly sort?: QueueOrder | undefined
}

/** Options of `admin.connections`. `search` matches a client's name, user, node, protocol and address. */
export interface ConnectionPageOptions extends PageOptions {
  /** The sort key. Default `client`, the name of the client. */
  readonly sort?: ConnectionOrder | undefined
  /** With `true` only the connections that a quota on rates slows down. Default `false`. */
  readonly throttled?: boolean | undefined
}

export const serviceOrders = ['name', 'instances', 'rate', 'inFlight', 'errors', 'latency'] as const
/** The sort keys of `admin.services`. */
export type ServiceOrder = (typeof serviceOrders)[number]

/** Options of `admin.services`. `search` matches a responder's pattern. */
export interface ServicePageOptions extends PageOptions {
  /** The sort key. Default `name`, the pattern. */
  readonly sort?: ServiceOrder | undefined
}

/** Options of `admin.history`. */
export interface HistoryOptions {
  /** Only the history of this queue. Default: that of the whole cluster. */
  readonly queue?: string | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/**
 * The stats of the whole cluster, or of one queue, over an interval of a few seconds. Rates are messages per second.
 */
export interface HistoryPoint extends Omit<HistoryRow, 'atMs'> {
  /** The end of the time interval that this data point covers. */
  readonly at: Date
}

const PAGE_OPTIONS = ['search', 'sort', 'descending', 'offset', 'limit', 'signal'] as const

type PageQuery = QueryRequest<'queuePage'>

export function readQueuePageOptions({ queue, ...options }: QueuePageOptions = {}): PageQuery {
  if (queue !== undefined) checkQueueName(queue)
  return { ...readPageOptions('queuePage', options, queueOrders), ...(queue !== undefined && { name: queue }) }
}

export function readConnectionPageOptions(all: ConnectionPageOptions = {}): QueryRequest<'connections'> {
  rejectUnknown('connections', all, [...PAGE_OPTIONS, 'throttled'])
  const { throttled, ...options } = all
  const query = readPageOptions('connections', options, connectionOrders)
  return flag('throttled', throttled, false) ? { ...query, throttled: true } : query
}

export function historyPoint({ atMs, ...stats }: HistoryRow): HistoryPoint {
  return { at: new Date(atMs), ...stats }
}

export function readPageOptions<Order extends string>(
  call: string,
  options: PageOptions & { readonly sort?: Order | undefined },
  orders: readonly Order[],
): PageQuery {
  rejectUnknown(call, options, PAGE_OPTIONS)
  const { search, sort = orders[0]!, descending = false, offset = 0, limit = 50 } = options
  if (search !== undefined && typeof search !== 'string') throw new MeshError('Validation', 'search must be a string')
  if (!orders.includes(sort)) throw new MeshError('Validation', `sort must be one of ${orders.join(', ')}`)
  if (typeof descending !== 'boolean') throw new MeshError('Validation', 'descending must be true or false')
  wholeNumber('offset', offset, 0, Number.MAX_SAFE_INTEGER)
  wholeNumber('limit', limit, 0, ROWS_MAX)
  return { ...(search && { search }), sort, descending, offset, max: limit }
}
