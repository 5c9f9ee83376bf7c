/** Lists of queues and connections, which the node searches, sorts and cuts, and figures of the last minutes. */
import { MeshError } from '../../wire/errors.ts'
import type { ConnectionRow, HistoryRow, Query, QueueActivity } from '../../wire/frames/session.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { refuseUnknown, wholeNumber } from '../base/options.ts'
import type { QueueFigures } from '../queue/queue.ts'

/** The most rows that a node sends at once. */
const ROWS_MAX = 500

/**
 * What the list of queues is sorted by. `published`, `delivered` and `settled` are the present rates, and `age` is that
 * of the oldest message.
 */
export type QueueOrder =
  | 'name'
  | 'ready'
  | 'unsettled'
  | 'delayed'
  | 'consumers'
  | 'published'
  | 'delivered'
  | 'settled'
  | 'age'
export type ConnectionOrder = 'client' | 'node' | 'consumers' | 'unsettled'

const queueOrders: readonly QueueOrder[] = [
  'name',
  'ready',
  'unsettled',
  'delayed',
  'consumers',
  'published',
  'delivered',
  'settled',
  'age',
]
const connectionOrders: readonly ConnectionOrder[] = ['client', 'node', 'consumers', 'unsettled']

interface PageOptions {
  /** Only rows whose names contain this text, in upper or lower case. */
  readonly search?: string
  /** Default false: the lowest first. */
  readonly descending?: boolean
  /** How many rows to leave out at the beginning. Default 0. */
  readonly offset?: number
  /** The most rows, up to 500. Default 50. */
  readonly limit?: number
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

export interface QueuePageOptions extends PageOptions {
  /** Only the queue of this name. */
  readonly queue?: string
  /** Default `name`. */
  readonly sort?: QueueOrder
}

/** `search` looks at the names of clients and nodes. */
export interface ConnectionPageOptions extends PageOptions {
  /** Default `client`: by the name of the client. */
  readonly sort?: ConnectionOrder
}

/** A queue in a list. `bindings` are left out, since there may be many. */
export interface QueueRow extends QueueFigures, QueueActivity {}

export interface QueuePage {
  /** How many queues fit the search. */
  readonly total: number
  readonly queues: readonly QueueRow[]
}

/** A client that is connected to any node of the cluster. */
export interface Connection extends ConnectionRow {}

export interface ConnectionPage {
  /** How many connections fit the search. */
  readonly total: number
  readonly connections: readonly Connection[]
}

/** Figures of the whole cluster over a few seconds. Rates are messages per second. */
export interface HistoryPoint extends Omit<HistoryRow, 'atMs'> {
  /** The end of these seconds. */
  readonly at: Date
}

type PageQuery = Omit<Query, 'id' | 'what'>

/** Throws MeshError Validation. */
export function readQueuePageOptions({ queue, ...options }: QueuePageOptions = {}): PageQuery {
  if (queue !== undefined) checkQueueName(queue)
  return { ...readPageOptions('queuePage', options, queueOrders), ...(queue !== undefined && { name: queue }) }
}

/** Throws MeshError Validation. */
export function readConnectionPageOptions(options: ConnectionPageOptions = {}): PageQuery {
  return readPageOptions('connections', options, connectionOrders)
}

export function historyPoint({ atMs, ...figures }: HistoryRow): HistoryPoint {
  return { at: new Date(atMs), ...figures }
}

function readPageOptions<Order extends string>(
  call: string,
  options: PageOptions & { readonly sort?: Order },
  orders: readonly Order[],
): PageQuery {
  refuseUnknown(call, options, ['search', 'sort', 'descending', 'offset', 'limit', 'signal'])
  const { search, sort = orders[0]!, descending = false, offset = 0, limit = 50 } = options
  if (search !== undefined && typeof search !== 'string') throw new MeshError('Validation', 'search must be a string')
  if (!orders.includes(sort)) throw new MeshError('Validation', `sort must be one of ${orders.join(', ')}`)
  if (typeof descending !== 'boolean') throw new MeshError('Validation', 'descending must be true or false')
  wholeNumber('offset', offset, 0, Number.MAX_SAFE_INTEGER)
  wholeNumber('limit', limit, 0, ROWS_MAX)
  return { ...(search && { search }), sort, descending, offset, max: limit }
}
