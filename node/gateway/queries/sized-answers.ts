/** Builds the answers that grow with the cluster, and estimates their size so that it can stop at the limit. */

import { MeshError } from '../../../wire/errors.ts'
import type { ExchangeRow, Listing, QueryRequest, TopicRoute } from '../../../wire/frames/queries.ts'
import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { ExchangeSource, ExchangeTarget } from '../../../wire/model/exchange.ts'
import { exchangeNameProblem, routingKeyProblem, topicProblem } from '../../../wire/model/names.ts'
import type { QueueStats } from '../../../wire/model/queue-stats.ts'
import type { StreamInfo } from '../../../wire/model/stream.ts'
import type { ExchangeMessage, Machine } from '../../machine/index.ts'
import type { QueryPermissions } from './permissions.ts'

/** The most bytes in the answer to a query, unless the query table marks its kind as `isLarge`. */
export const ANSWER_BYTES_MAX = 3 * 1024 * 1024
/**
 * The size limit of one page of the listings `queues`, `exchanges`, `streams` and `consumerGroups`. A single item that
 * is larger gets a page of its own.
 */
const PAGE_BYTES_MAX = 1024 * 1024
/** The most streams in one page of a listing, which bounds the time to build the page. */
export const PAGE_STREAMS_MAX = 1_000
/** The most stream partitions that one page of a listing may describe, which bounds the time to build it. */
const PAGE_PARTITIONS_MAX = 2_000
/** A lower bound for the encoded field names of one queue's stats. Used to estimate the size of a listing. */
const STATS_BYTES_MIN = 100
/** A lower bound for the encoded field names of one route or binding. Used to estimate the size of an answer. */
const ROUTE_BYTES_MIN = 20

interface Listed<Row> {
  readonly name: string
  readonly row: Row
  /** A lower bound for the bytes that this item adds to the answer. */
  readonly bytes: number
  readonly partitions?: number
}

type Paging = Pick<QueryRequest<'queues'>, 'after'>

export function isPaged({ after }: Paging): boolean {
  return after !== undefined
}

/**
 * Builds the answer of a listing such as `queues`: one page if the query has an `after` cursor, and otherwise the whole
 * list. It throws as soon as an unpaged list exceeds the size limit of an answer.
 */
export function listOf<Row>(listed: Iterable<Listed<Row>>, query: Paging, pageRowsMax?: number): Listing<Row> {
  const rows: Row[] = []
  let [total, totalPartitions] = [0, 0]
  let next: string | undefined
  for (const { name, row, bytes, partitions = 0 } of listed) {
    total += bytes
    totalPartitions += partitions
    if (!isPaged(query) && total > ANSWER_BYTES_MAX) throw tooLong()
    const isFull = total > PAGE_BYTES_MAX || totalPartitions > PAGE_PARTITIONS_MAX || rows.length === pageRowsMax
    if (isPaged(query) && isFull && next !== undefined) return { rows, next }
    rows.push(row)
    next = name
  }
  return isPaged(query) ? { rows } : rows
}

export function* queueRows(machine: Machine, permissions: QueryPermissions, after = ''): Iterable<Listed<QueueStats>> {
  for (const name of machine.queues.names()) {
    if (name <= after || !permissions.seesQueue(name)) continue
    const row = { ...machine.queues.stats(name)! }
    let bytes = STATS_BYTES_MIN + name.length
    for (const binding of row.bindings) bytes += binding.length
    for (const source of row.boundTo ?? []) bytes += lengthOf(source)
    yield { name, row, bytes, partitions: row.group?.offsets.length ?? 0 }
  }
}

export function* streamRows(machine: Machine, permissions: QueryPermissions, after = ''): Iterable<Listed<StreamInfo>> {
  for (const name of machine.streams.namesAfter(after)) {
    if (!permissions.seesStream(name)) continue
    const row = machine.streams.info(name)!
    let bytes = STATS_BYTES_MIN + name.length + ROUTE_BYTES_MIN * row.partitions.length
    for (const binding of row.bindings) bytes += binding.length
    yield { name, row, bytes, partitions: row.partitions.length }
  }
}

export function* exchangeRows(
  machine: Machine,
  permissions: QueryPermissions,
  after = '',
): Iterable<Listed<ExchangeRow>> {
  for (const row of machine.routing.exchanges(after)) {
    if (!permissions.seesExchange(row.exchange)) continue
    const bindings = row.bindings.filter(({ queue }) => queue === undefined || !permissions.isHidden(queue))
    let bytes = STATS_BYTES_MIN + row.exchange.length
    for (const binding of bindings) bytes += ROUTE_BYTES_MIN + lengthOf(binding)
    yield { name: row.exchange, row: { ...row, bindings }, bytes }
  }
}

export function* consumerGroupRows(
  machine: Machine,
  permissions: QueryPermissions,
  { name, after }: QueryRequest<'consumerGroups'>,
): Iterable<Listed<ConsumerGroupStats[]>> {
  for (const all of machine.consumerGroups.stats(after, name || undefined)) {
    const row = all.filter(({ group, stream }) => permissions.seesOffsets(group, stream))
    let [bytes, partitions] = [0, 0]
    for (const { group, stream, offsets } of row) {
      bytes += STATS_BYTES_MIN + group.length + stream.length + ROUTE_BYTES_MIN * offsets.length
      partitions += machine.streams.partitionsOf(stream)?.partitions.length ?? offsets.length
    }
    if (row.length > 0) yield { name: machine.consumerGroups.cursorAfter(row.at(-1)!), row, bytes, partitions }
  }
}

function lengthOf(row: ExchangeSource | ExchangeTarget): number {
  return Object.values(row).reduce<number>((sum, text) => sum + text.length, 0)
}

export function routeOf(machine: Machine, topic: string, to: ExchangeMessage | undefined): TopicRoute {
  const problem = to === undefined ? topicProblem(topic) : routingKeyProblem(topic)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  const route = machine.routing.destinations(topic, to) ?? noExchange(to!.exchange)
  let bytes = 0
  for (const { patterns } of [...route.queues, ...route.responders]) {
    bytes += ROUTE_BYTES_MIN
    for (const pattern of patterns) bytes += pattern.length
  }
  for (const { boundTo = [] } of [...route.queues, ...(route.streams ?? [])])
    for (const source of boundTo) bytes += ROUTE_BYTES_MIN + lengthOf(source)
  if (bytes > ANSWER_BYTES_MAX) throw tooLong()
  return route
}

export function tooLong(): MeshError {
  return new MeshError(
    'LimitExceeded',
    `the answer is longer than ${ANSWER_BYTES_MAX} bytes; ask for single queues, or use queuePage`,
  )
}

export function noExchange(name: string): never {
  throw new MeshError('NotFound', exchangeNameProblem(name) ?? `there is no exchange '${name}'`)
}
