/**
 * Lists of queues and of connections, one page at a time. There may be a hundred thousand of either. So the node
 * filters, sorts and paginates them in time slices.
 */

import { MeshError } from '../../../wire/errors.ts'
import type {
  ConnectionPage,
  ConnectionRow,
  HistoryRow,
  QueryRequest,
  QueuePage,
  QueueRow,
  SortedPaging,
} from '../../../wire/frames/queries.ts'
import type { BullmqQueue } from '../../../wire/model/management/bullmq.ts'
import type { NodeResources } from '../../../wire/model/management/member.ts'
import { searching } from '../../../wire/model/management/search.ts'
import type { TopicWithoutResponder } from '../../../wire/model/management/services.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { inSlices, runInTimeSlices } from '../../base/time-slice.ts'
import type { Machine, QueueView, SessionInfo } from '../../machine/index.ts'
import type { BodyReader } from '../../replica/body-reader.ts'
import { EntryTimes } from './entry-times.ts'
import type { Progress } from './health/progress.ts'
import { addDepths, noDepths } from './history-rows.ts'
import { RateHistory, type RateHistoryOptions } from './rate-history.ts'
import { BullmqQueues } from './redis/bullmq.ts'
import { TopK } from './top-k.ts'

const ROWS_MAX = 500
const ROWS_BY_DEFAULT = 50
/** The most connections about which one query asks a member. */
const DESCRIBED_MAX = 2_000
/** The name of a Redis client's session. The client may change the rest of its name, which only its node knows. */
const REDIS_SESSION = /^redis( |$)/

export interface ListingsOptions extends RateHistoryOptions {
  readonly bodies: BodyReader
}

/**
 * Asks all members of the cluster for data that is not in the replicated state. The class `MemberQueries` implements
 * it.
 */
export interface Members {
  resources(): Promise<NodeResources[]>
  /**
   * Asks the node of each connection for its protocol, address and age, and adds them to the row. A row lacks these
   * fields if its node does not answer.
   */
  describe(rows: readonly ConnectionRow[]): Promise<ConnectionRow[]>
  /** Finds the sessions whose protocol, address or Redis client name contains the text. */
  search(text: string): Promise<ReadonlySet<number>>
  /** Finds one of the streams that a client follows without a group, or may follow at a member that does not answer. */
  followed(streams: readonly number[]): Promise<{ readonly stream: number; readonly use: string } | undefined>
  /** The topics that the members' clients have requested in vain, and that still have no responder. */
  topicsWithoutResponder(): Promise<TopicWithoutResponder[]>
  /** Closes the session's connection. Rejects with MeshError NotFound, Timeout or Unsupported. */
  close(session: number): Promise<void>
}

/**
 * For each sort order that a client may request, the function that computes the sort key of a queue or connection. Ties
 * are sorted by name, and connections with equal names by session number.
 */
type Keys<T> = Readonly<Record<string, (row: T) => number>>

interface Sortable<T> {
  readonly row: T
  readonly key: number
}

const connectionKeys: Keys<ConnectionRow> = {
  client: () => 0,
  node: () => 0,
  consumers: ({ consumers }) => consumers,
  unsettled: ({ unsettled }) => unsettled,
}

export class Listings {
  readonly #options: ListingsOptions
  readonly #rateHistory: RateHistory
  readonly #times: EntryTimes
  /**
   * Machine time stands still while the cluster is idle, but the ages of messages must keep growing. `timeMs` is the
   * latest machine time that a query has seen, and `atMs` is the monotonic time at which it was first seen. Together
   * they give an estimate of the current machine time.
   */
  #seen = { timeMs: Number.NaN, atMs: 0 }
  readonly #queueKeys: Keys<QueueView> = {
    name: () => 0,
    ready: ({ ready }) => ready,
    unsettled: ({ unsettled }) => unsettled,
    delayed: ({ delayed }) => delayed,
    blocked: ({ blocked }) => blocked,
    consumers: ({ consumers }) => consumers,
    published: ({ id }) => this.#rateHistory.ratesOf(id)?.published ?? 0,
    delivered: ({ id }) => this.#rateHistory.ratesOf(id)?.delivered ?? 0,
    settled: ({ id }) => this.#rateHistory.ratesOf(id)?.settled ?? 0,
    failed: ({ id }) => this.progress.failuresOf(id)?.failed ?? 0,
    // A message with a lower log index is older. Queues without messages count as the youngest.
    age: ({ oldest }) => (oldest === undefined ? Number.NEGATIVE_INFINITY : -oldest.index),
  }

  constructor(options: ListingsOptions) {
    this.#options = options
    this.#rateHistory = new RateHistory(options)
    this.#times = new EntryTimes(options.bodies, options.clock)
  }

  /** Returns all queues of BullMQ, without the reasons of their failures. */
  async bullmqQueues(): Promise<BullmqQueue[]> {
    const { replica, clock, wallNow } = this.#options
    const rows: BullmqQueue[] = []
    const queues = new BullmqQueues(replica.machine, this.progress, wallNow())
    await runInTimeSlices(
      clock,
      queues.visitAll((row) => rows.push(row)),
    )
    return rows
  }

  /** Called for each effect of an entry. */
  wake(): void {
    this.#rateHistory.wake()
  }

  stop(): void {
    this.#rateHistory.stop()
  }

  get progress(): Progress {
    return this.#rateHistory.progress
  }

  get rates(): Pick<RateHistory, 'ratesOf' | 'rows'> {
    return this.#rateHistory
  }

  /**
   * Returns the stats of the last minutes, oldest first, for the named queue or else for the whole cluster. Throws
   * MeshError NotFound.
   */
  history(name = ''): readonly HistoryRow[] {
    if (name === '') return this.#rateHistory.rows
    const queue = this.#options.replica.machine.queues.get(name)
    if (queue === undefined) throw new MeshError('NotFound', `there is no queue '${name}'`)
    return this.#rateHistory.rowsOf(queue)
  }

  /** Only the queues that `isVisible` accepts are listed and counted. */
  async queuePage(
    query: QueryRequest<'queuePage'>,
    isVisible: (queue: string) => boolean = () => true,
  ): Promise<QueuePage> {
    const { clock, replica } = this.#options
    const { machine } = replica
    const keyOf = keyFor(this.#queueKeys, query.sort ?? 'name')
    const fits = searching(query.search)
    const { offset = 0, prefix = '' } = query
    const byName = (a: QueueView, b: QueueView) => a.name < b.name
    const [selection, groups] = [topKOf(query, byName), topKOf(query, byName)]
    const only = query.name ? machine.queues.get(query.name) : undefined
    const all = query.name ? (only === undefined ? [] : [only]) : machine.queues.all()
    const depths = noDepths()
    await inSlices(clock, all, (queue) => {
      if (!queue.name.startsWith(prefix) || !fits(queue.name) || !isVisible(queue.name)) return
      addDepths(depths, queue)
      // Queues are sorted by age using log indexes, which a stream group's unread messages lack. So groups with unread
      // messages are sorted separately, by timestamp.
      const oldestMs = query.sort === 'age' ? queue.oldestInStreamMs : undefined
      if (oldestMs === undefined) selection.offer({ row: queue, key: keyOf(queue) })
      else groups.offer({ row: queue, key: -oldestMs })
    })
    // Stream groups and other queues are sorted separately, and then merged by age. At most `groups.total` stream
    // groups can sort before the requested page. So the first `offset - groups.total` other queues are certainly before
    // that page, and need not be merged.
    const skipped = Math.min(selection.total, Math.max(0, offset - groups.total))
    const [queueRows, groupRows] = [selection.take(skipped), groups.take(0)].map((rows) => rows.map(({ row }) => row))
    const merged = await this.#mergeByAge(queueRows!, groupRows!, query.descending)
    const chosen = merged.slice(offset - skipped).slice(0, pageSizeOf(query))
    const total = selection.total + groups.total
    const { deadLetters, ...messages } = depths
    const sums = { ...(total > 0 && { messages }), ...(deadLetters > 0 && { deadLetters }) }
    return { total, queues: await this.#queueRows(machine, chosen), ...sums }
  }

  /** Both lists must already be sorted by the age of their oldest messages. */
  async #mergeByAge(queues: QueueView[], groups: QueueView[], isDescending = false): Promise<QueueView[]> {
    if (groups.length === 0) return queues
    const keys = (await this.agesOf([...queues, ...groups])).map((age = -1) => (isDescending ? -age : age))
    const merged: QueueView[] = []
    let next = 0
    for (const [i, queue] of queues.entries()) {
      while (next < groups.length && keys[queues.length + next]! < keys[i]!) merged.push(groups[next++]!)
      merged.push(queue)
    }
    return [...merged, ...groups.slice(next)]
  }

  /**
   * Returns for each queue how long its oldest message has waited, milliseconds. Undefined if the queue has none, or if
   * the message's log entry cannot be read soon.
   *
   * The wall clock gives too low an age for a message that was stamped while the clock was ahead. The machine's time
   * gives too low an age after an outage, during which it stands still. So the age is the higher of the two.
   */
  async agesOf(queues: readonly Pick<QueueView, 'oldest' | 'oldestInStreamMs'>[]): Promise<(number | undefined)[]> {
    const oldest = queues.map((queue) => queue.oldest)
    const unknown = oldest.flatMap((message) => (message === undefined || message.wallMs ? [] : [message.index]))
    const times = await this.#times.of(unknown)
    const { clock, replica, wallNow } = this.#options
    const storedTimes: (number | undefined)[] = []
    await inSlices(clock, queues, (queue) => storedTimes.push(queue.oldestInStreamMs))
    const nowMs = wallNow()
    const { timeMs } = replica.machine
    if (timeMs !== this.#seen.timeMs) this.#seen = { timeMs, atMs: clock.now() }
    // Machine time advances only with log entries. So add the idle time since the last entry to the ages of the
    // messages.
    const idleMs = clock.now() - this.#seen.atMs
    return oldest.map((message, i) => {
      const storedMs = storedTimes[i]
      const inStream = storedMs === undefined ? undefined : Math.max(0, Math.floor(nowMs - storedMs))
      if (message === undefined) return inStream
      const { index, wallMs } = message
      // The age is computed from both wall-clock time and machine time. A dead letter stores only the wall-clock time
      // of its arrival. So use the machine time at which a query first saw it.
      const since = wallMs ? { ...this.#times.knownOr(index, { wallMs, timeMs }), wallMs } : times.get(index)
      if (since === undefined) return inStream
      return Math.max(inStream ?? 0, nowMs - since.wallMs, Math.floor(timeMs + idleMs - since.timeMs))
    })
  }

  async #queueRows(machine: Machine, queues: readonly QueueView[]): Promise<QueueRow[]> {
    const ages = await this.agesOf(queues)
    const rows: QueueRow[] = []
    await inSlices(this.#options.clock, queues.entries(), ([i, { id, name }]) => {
      const stats = machine.queues.statsWithoutBindings(name)
      // Leave out a queue that was deleted while the ages of the messages were read.
      if (stats === undefined) return
      const rates = this.#rateHistory.ratesOf(id)
      const oldestAgeMs = ages[i]
      rows.push({
        ...stats,
        ...(rates !== undefined && { rates, recentFailures: this.progress.failuresOf(id)?.failed ?? 0 }),
        ...(oldestAgeMs !== undefined && { oldestAgeMs }),
      })
    })
    return rows
  }

  async connections(query: QueryRequest<'connections'>, members: Members): Promise<ConnectionPage> {
    const { clock, replica } = this.#options
    const sort = query.sort ?? 'client'
    const keyOf = keyFor(connectionKeys, sort)
    const fits = searching(query.search)
    const nameOf = ({ client, node }: ConnectionRow) => (sort === 'node' ? node : client)
    const selection = topKOf<ConnectionRow>(query, (a, b) => {
      const [first, second] = [nameOf(a), nameOf(b)]
      return first === second ? a.session < b.session : first < second
    })
    const found = await members.search(query.search ?? '')
    const offer = (row: ConnectionRow): void => selection.offer({ row, key: keyOf(row) })
    /** The connections whose place in the list depends on what their nodes know. */
    const toDescribe: ConnectionRow[] = []
    await inSlices(clock, attachedSessions(replica.machine), (info) => {
      const { session, name: client, user, attachment, consumers, listeners, unsettled } = info
      const { node } = attachment!
      const isFound = found.has(session) || String(session) === query.search
      if (!isFound && !fits(client) && !fits(user) && !fits(node)) return
      const row = { session, client, user: userNameOf(user), node, consumers, listeners, unsettled }
      if (query.throttled || (sort === 'client' && REDIS_SESSION.test(client))) toDescribe.push(row)
      else offer(row)
    })
    for (let first = 0; first < toDescribe.length; first += DESCRIBED_MAX) {
      const rows = await members.describe(toDescribe.slice(first, first + DESCRIBED_MAX))
      await inSlices(clock, rows, (row) => (row.isThrottled || !query.throttled) && offer(row))
    }
    const [rows, described] = [
      selection.take().map(({ row }) => row),
      new Set(toDescribe.map(({ session }) => session)),
    ]
    const others = await members.describe(rows.filter(({ session }) => !described.has(session)))
    const bySession = new Map(others.map((row) => [row.session, row]))
    return { total: selection.total, connections: rows.map((row) => bySession.get(row.session) ?? row) }
  }
}

function* attachedSessions(machine: Machine): Iterable<SessionInfo> {
  for (const { node, bootId } of machine.sessions.boots()) yield* machine.sessions.attachedTo(node, bootId)
}

export function keyFor<T>(keys: Keys<T>, sort: string): (row: T) => number {
  if (Object.hasOwn(keys, sort)) return keys[sort]!
  throw new MeshError('Validation', `sort must be one of ${Object.keys(keys).join(', ')}`)
}

export { searching }

export function pageSizeOf({ max = ROWS_BY_DEFAULT }: SortedPaging): number {
  return Math.min(max, ROWS_MAX)
}

/** `isBefore` breaks ties by name. `descending` reverses that tie-break only if the listing is sorted by a name. */
export function topKOf<T>(query: SortedPaging, isBefore: (a: T, b: T) => boolean): TopK<Sortable<T>> {
  const { sort, descending = false, offset = 0 } = query
  const isByName = sort === undefined || sort === 'name' || sort === 'client' || sort === 'node'
  return new TopK(offset, pageSizeOf(query), (a, b) => {
    if (a.key !== b.key) return descending ? a.key > b.key : a.key < b.key
    return isByName && descending ? isBefore(b.row, a.row) : isBefore(a.row, b.row)
  })
}
