/**
 * Answers clients' queries from the node's own replica. For a consistent query, the replica first catches up with
 * everything that is committed (ReadIndex).
 */

import { type Clock, isInvariantError } from '../../../raft/index.ts'
import { lengthOfParts } from '../../../wire/collections/byte-parts.ts'
import { MeshError } from '../../../wire/errors.ts'
import { FrameKind } from '../../../wire/frame.ts'
import type { CursorPage } from '../../../wire/frames/partition-page.ts'
import {
  type BackupCursor,
  type BackupPart,
  type Definitions,
  type ExchangeRow,
  encodeSessionFrame,
  type Query,
} from '../../../wire/frames/session.ts'
import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { ExchangeSource, ExchangeTarget } from '../../../wire/model/exchange.ts'
import {
  BUCKET_VERSION,
  type BucketStatus,
  type BucketTask,
  type TaskProgress,
} from '../../../wire/model/management/bucket.ts'
import { exchangeNameProblem, queueNameProblem, routingKeyProblem, topicProblem } from '../../../wire/model/names.ts'
import type { StreamCursor, StreamInfo } from '../../../wire/model/stream.ts'
import { virtualHostProblem } from '../../../wire/model/virtual-host.ts'
import { Access, type User } from '../../auth/access.ts'
import { within } from '../../base/clock.ts'
import { runInTimeSlices } from '../../base/time-slice.ts'
import type {
  DeadLetterFilter,
  Destinations,
  ExchangeMessage,
  Machine,
  MessageCopy,
  QueueStats,
} from '../../machine/index.ts'
import type { BodyReader } from '../../replica/body-reader.ts'
import type { Replica } from '../../replica/replica.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'
import type { ClientSession, QueryHandler } from '../client-session.ts'
import { closeConnection } from '../close-connection.ts'
import { noSuchStreamError, PartitionReader } from '../reads/partition-reader.ts'
import { encodePageAnswer, releasePage, StreamReads } from '../reads/stream-reads.ts'
import { RedisGateway } from '../redis/gateway.ts'
import { QueryAudit } from './audit.ts'
import { DryRuns } from './dry-runs.ts'
import { findMessage } from './find.ts'
import { findPublish } from './find-publish.ts'
import { GroupQueries } from './health/groups.ts'
import { findProblems } from './health/problems.ts'
import { usageOf } from './health/usage.ts'
import { HELD_MESSAGES_MAX, readHeld } from './held-messages.ts'
import { JobReads } from './jobs/reads.ts'
import { type JobOutcome, JobWaits } from './jobs/waits.ts'
import { findSharedMessages } from './links/shared-messages.ts'
import { listMessages, unreadOf } from './list.ts'
import type { Listings, Members } from './listings.ts'
import { locateMessages } from './locate.ts'
import type { MessageSource } from './message-source.ts'
import { PEEK_MESSAGES_MAX, readPeeked } from './peek.ts'
import { QueryPermissions } from './permissions.ts'
import { listSchedules, nextRuns } from './schedules.ts'
import { findUnread, withStreams } from './unread/find.ts'
import { listUnread } from './unread/scan.ts'
import { userQuery } from './users.ts'

/** The most bytes in the answer to a query, except for paginated listings and the queries in `LARGE_ANSWERS`. */
const ANSWER_BYTES_MAX = 3 * 1024 * 1024
/** Queries whose answers contain messages, or all bindings of a queue. Such an answer may be as large as one message of any size. */
const LARGE_ANSWERS: readonly Query['what'][] = [
  'peek',
  'list',
  'locate',
  'readStream',
  'storeValue',
  'backup',
  'queue',
  'definitions',
]
/**
 * A page of the listings `queues`, `exchanges`, `streams` and `consumerGroups` ends before its estimated size exceeds
 * this. A page has at least one row, so a single large row can make it larger.
 */
const PAGE_BYTES_MAX = 1024 * 1024
/** The most streams in a page, which bounds the time that it takes. */
const PAGE_STREAMS_MAX = 1_000
/** A page also ends before its rows describe more partitions than this, for the same reason. */
const PAGE_PARTITIONS_MAX = 2_000
/** The most consumers in one answer to the query `consumers`. */
const CONSUMERS_MAX = 1_000
/** A lower bound for the encoded field names of one queue's stats. Used to estimate the size of a listing. */
const STATS_BYTES_MIN = 100
/** A lower bound for the encoded field names of one route or binding. Used to estimate the size of an answer. */
const ROUTE_BYTES_MIN = 20
/** In a cluster with offloaded segments, a session's read delays its next one for at most this long. */
const BUCKET_WAIT_MS = 50

/** Provides the node's status, as served at `/status`, for the query `cluster`. */
export interface StatusReport {
  status(): unknown
}

/** Serves backups and exports of definitions. The class `BackupSource` implements it. */
export interface BackupProvider {
  /**
   * Returns the part of a backup at the cursor `place`, or the first part. Rejects with Forbidden if the user may not
   * take a backup.
   */
  part(user: User, place: BackupCursor | undefined, options: Pick<Query, 'refer' | 'acceptLoss'>): Promise<BackupPart>
  /**
   * Returns the next page of the exported definitions. `after` is the last queue of the previous page. Throws Forbidden
   * if the user may not export definitions.
   */
  definitions(user: User, after: string): Definitions
}

export interface QueriesNode {
  readonly report: StatusReport
  readonly backups: BackupProvider
  readonly members: Members
  readonly segments: { readonly reader: SegmentReader }
  readonly bucket: {
    status(): Promise<BucketStatus | null>
    runTask(id: string, task: BucketTask): Promise<TaskProgress>
  }
}

export class Queries implements QueryHandler {
  readonly streams: StreamReads
  readonly partitions: PartitionReader
  readonly redis: RedisGateway
  readonly jobs: JobWaits
  readonly #jobReads: JobReads
  readonly #source: MessageSource
  readonly #replica: Pick<Replica, 'machine' | 'barrier' | 'wallNow' | 'isAlone'>
  readonly #bodies: BodyReader
  readonly #listings: Listings
  readonly #node: QueriesNode
  readonly #clock: Clock
  readonly #access: Access
  readonly #audit: QueryAudit
  readonly #dryRuns: DryRuns
  readonly #groups: GroupQueries
  /**
   * The last asynchronous read of each session. A session's reads run one at a time, since each may hold a message of
   * maximum size in memory.
   */
  readonly #readings = new WeakMap<ClientSession, Promise<unknown>>()

  constructor(
    replica: Pick<Replica, 'machine' | 'barrier' | 'wallNow' | 'isAlone'>,
    bodies: BodyReader,
    listings: Listings,
    node: QueriesNode,
    clock: Clock,
    access = new Access([]),
  ) {
    this.#replica = replica
    this.#bodies = bodies
    this.#listings = listings
    this.#node = node
    this.#clock = clock
    this.#access = access
    this.#audit = new QueryAudit(access)
    this.#dryRuns = new DryRuns(clock)
    const sources = { replica, bodies, segments: () => node.segments.reader, clock }
    this.partitions = new PartitionReader(sources)
    this.streams = new StreamReads(sources, this.partitions)
    this.redis = new RedisGateway(sources, this.partitions)
    this.#source = { machine: replica.machine, bodies, partitions: this.partitions, clock }
    this.#groups = new GroupQueries({ machine: replica.machine, partitions: this.partitions }, listings.progress)
    this.#jobReads = new JobReads(replica.machine, bodies, clock)
    this.jobs = new JobWaits(this.#source, () => (node.report.status() as { missingBodies: number }).missingBodies > 0)
  }

  answer(session: ClientSession, query: Query): void {
    try {
      this.#permissionsFor(session, query)
    } catch (error) {
      if ((error as MeshError).code === 'Forbidden') this.#audit.forbidden(session, query)
      return refuse(session, query, error as MeshError)
    }
    const isLongPoll = (query.waitMs ?? query.cursor) !== undefined
    const scheduler = isLongPoll ? session.longPollScheduler : session.queryScheduler
    if (!scheduler.take()) return refuse(session, query, tooManyQueries())
    this.#audit.allowed(session, query)
    const ready = (read: () => unknown) => scheduler.ready(() => this.#answerNow(session, query, read))
    const fail = (failure: unknown) =>
      ready(() => {
        throw failure
      })
    const answer = () =>
      this.#whenDue(query, (due, outcome) => {
        const reading =
          this.#reading(due, session, outcome) ??
          userQuery(due, this.#replica.machine, this.#access, session.socket.address)
        if (reading !== undefined) this.#serialize(session, reading).then((value) => ready(() => value), fail)
        else ready(() => this.#valueOf(session, due))
      })
    if (query.consistent !== true) return answer()
    if (query.waitMs !== undefined) this.jobs.expect(query)
    this.#replica.barrier().then(answer, (failure) => fail(new MeshError('NoQuorum', String(failure))))
  }

  /**
   * Reads for an adapter as the query `readStream` does, within the same limits of the session, but encodes nothing.
   * `check` is called after the wait, and throws if the session may no longer read the stream.
   */
  readStream(session: ClientSession, name: string, cursor: StreamCursor, check: () => void): Promise<CursorPage> {
    const scheduler = session.longPollScheduler
    return new Promise((resolve) => {
      if (!scheduler.take()) throw tooManyQueries()
      this.streams.whenReadable(name, cursor, (unseen) => {
        const reading = this.#serialize(session, () => {
          check()
          return this.streams.read(name, unseen)
        })
        const ready = (messages: CursorPage['messages']) =>
          scheduler.ready(() => {
            resolve(reading)
            return messages.reduce((bytes, { message }) => bytes + message.length, 0)
          })
        reading.then(
          ({ messages }) => ready(messages),
          () => ready([]),
        )
      })
    })
  }

  /**
   * Calls `done` when the query can be answered: at once, or for a long poll when its wait is over. For a read of a
   * stream, `done` gets the query with its cursor advanced past the messages that the reader skips.
   */
  #whenDue(query: Query, done: (due: Query, outcome?: JobOutcome) => void): void {
    const { name = '', cursor, waitMs } = query
    if (cursor !== undefined) this.streams.whenReadable(name, cursor, (unseen) => done({ ...query, cursor: unseen }))
    else if (waitMs !== undefined) this.jobs.whenEnded(query, (outcome) => done(query, outcome))
    else done(query)
  }

  /**
   * Throws if the user does not have the permission for the query. A query is checked again when it runs, since queues
   * and permissions may change.
   */
  #permissionsFor(session: ClientSession, query: Query): QueryPermissions {
    const permissions = new QueryPermissions(session, this.#replica.machine)
    permissions.check(query)
    return permissions
  }

  /**
   * Returns the filter for the dead letters that the query asks for (by origin and reason) and that its user may read.
   * Throws if the user lacks the permission for the query.
   */
  #filterFor(session: ClientSession, query: Query): DeadLetterFilter {
    const { name = '', origin, reason } = query
    const permissions = this.#permissionsFor(session, query)
    if (permissions.reads(name)) return { origin, reason }
    return { origin, reason, isVisible: ({ queue, owner }) => permissions.seesOrigin(queue, owner) }
  }

  /**
   * Returns the function that answers a query about messages in the log, or about long lists. Undefined if the query
   * can be answered synchronously from the state.
   */
  #reading(query: Query, session: ClientSession, outcome?: JobOutcome): (() => Promise<unknown>) | undefined {
    const { user } = session
    const { what, name = '', max = 1, message, publish, place } = query
    const checked = (read: (permissions: QueryPermissions) => Promise<unknown>) => async () =>
      await read(this.#permissionsFor(session, query))
    switch (what) {
      case 'peek':
        return async () => {
          const filter = this.#filterFor(session, query)
          const most = Math.min(max, PEEK_MESSAGES_MAX)
          const peeked = this.#replica.machine.queues.peek(name, most, filter)
          if (peeked === undefined) throw noQueue(name)
          const taken = await readPeeked(this.#bodies, peeked)
          if (taken.length < peeked.indexes.length || taken.length === most) return taken
          const unread = unreadOf(this.#replica.machine, name, filter)
          return unread ? [...taken, ...(await listUnread(this.#source, unread, taken, most)).messages] : taken
        }
      case 'list':
      case 'locate':
        return async () => {
          const page = await (what === 'list' ? listMessages : locateMessages)(
            this.#source,
            query,
            this.#filterFor(session, query),
          )
          if (page === undefined) throw noQueue(name)
          return page
        }
      case 'inFlight':
        return checked(() => {
          const holdings = this.#replica.machine.queues.inFlight(name, Math.min(max, HELD_MESSAGES_MAX))
          if (holdings === undefined) throw noQueue(name)
          return readHeld(this.#bodies, holdings)
        })
      case 'readStream':
        return checked(() => this.streams.read(name, query.cursor!))
      case 'sharedMessages':
        return checked(() => findSharedMessages(this.streams, this.#replica.machine, query))
      case 'storeValue':
        return checked(() => this.streams.storedValue(name, query.key ?? ''))
      case 'stream':
        return query.timeMs === undefined
          ? undefined
          : checked(async () => this.#withTerms(await this.streams.infoAt(name, query.timeMs), query))
      case 'job':
      case 'jobs':
        return checked(() => this.#jobReads.read(query, outcome))
      case 'flow':
      case 'childResults':
        return checked((permissions) => this.#jobReads.readFlow(query, (queue) => permissions.seesQueue(queue)))
      case 'problems':
        return checked(() => {
          const steps = findProblems(this.#replica.machine, this.#listings.progress, query, this.#replica.wallNow())
          return runInTimeSlices(this.#clock, steps)
        })
      case 'usage':
        return checked((permissions) => {
          const own = user.kind === 'user' ? user.name : ''
          return runInTimeSlices(this.#clock, usageOf(this.#replica.machine, name || own, permissions))
        })
      case 'groupPage':
        return checked((permissions) => runInTimeSlices(this.#clock, this.#groups.page(query, permissions)))
      case 'seekPlan':
        return checked((permissions) => this.#groups.planSeek(query, permissions, session.attachment.session))
      case 'queuePage':
        return checked((permissions) => this.#listings.queuePage(query, (queue) => permissions.seesQueue(queue)))
      case 'connections':
        return () => this.#listings.connections(query, this.#node.members)
      case 'find':
        if (publish !== undefined) return checked(() => findPublish(this.#bodies, publish, this.#clock))
        if (message === undefined) return undefined
        return checked(async (permissions) => {
          const isVisible = session.may('observe') ? undefined : (copy: MessageCopy) => permissions.seesCopy(copy)
          const seesQueue = (queue: string) => permissions.seesQueue(queue)
          if (query.unread === true) return await findUnread(this.#source, query, seesQueue)
          const found = await findMessage(this.#replica.machine, this.#bodies, message, this.#clock, isVisible)
          return withStreams(this.#replica.machine, found, seesQueue)
        })
      case 'dryRun':
        return async () => {
          const result = await this.#dryRuns.answer(session, this.#replica.machine, query)
          if (result.refused !== undefined) this.#audit.importRefused(session, result.refused.code)
          return result
        }
      case 'definitions':
        return async () => this.#node.backups.definitions(user, name)
      case 'backup':
        return async () => await this.#node.backups.part(user, place, query)
      default:
        return undefined
    }
  }

  /** Runs `read` after the session's previous read has finished, or seems to wait for the bucket. */
  #serialize<Value>(session: ClientSession, read: () => Promise<Value>): Promise<Value> {
    const last = this.#readings.get(session) ?? Promise.resolve()
    const reading = last.then(read, read)
    const untilSlow = () => within(this.#clock, BUCKET_WAIT_MS, reading).catch(() => {})
    const mayDownload = Boolean(this.#replica.machine.bucket.current?.totals.objects)
    this.#readings.set(session, mayDownload ? last.then(untilSlow, untilSlow) : reading)
    return reading
  }

  /**
   * Sends the query's answer, or the MeshError that `read` throws, and returns the size of the answer in bytes. Any
   * other error closes the client's socket; only a violated invariant is rethrown.
   */
  #answerNow(session: ClientSession, query: Query, read: () => unknown): number {
    if (!session.socket.open) return 0
    try {
      if (session.congested) throw new MeshError('Overloaded', 'the client reads too slowly')
      const [{ id, what }, value] = [query, read()]
      if (value instanceof Promise) return this.#answerLater(session, query, value)
      const frame =
        what === 'readStream'
          ? encodePageAnswer(id, value as CursorPage)
          : [encodeSessionFrame(FrameKind.answer, { id, value })]
      const length = lengthOfParts(frame)
      const isLarge = LARGE_ANSWERS.includes(query.what) || isPaged(query)
      if (isLarge && !session.accepts({ length }))
        throw new MeshError('LimitExceeded', 'the answer does not fit into a frame')
      if (!isLarge && length > ANSWER_BYTES_MAX) throw tooLong()
      session.sendParts(frame)
      if (what === 'readStream') releasePage(value as CursorPage)
      return length
    } catch (error) {
      if (isInvariantError(error)) throw error
      if (error instanceof MeshError) refuse(session, query, error)
      else session.socket.fail(error)
      return 0
    }
  }

  /** Sends the answer when its value is known. Meanwhile the query does not delay the session's reads of messages. */
  #answerLater(session: ClientSession, query: Query, value: Promise<unknown>): 0 {
    const scheduler = session.queryScheduler
    const isAdmitted = scheduler.take()
    const ready = (read: () => unknown) => isAdmitted && scheduler.ready(() => this.#answerNow(session, query, read))
    value.then(
      (known) => ready(() => known),
      (failure: unknown) =>
        ready(() => {
          throw failure
        }),
    )
    if (!isAdmitted) throw tooManyQueries()
    return 0
  }

  /** Returns the answer that `wrap` makes of the rows, or a promise of it if keys must be counted first. */
  #withKeyCounts(rows: StreamInfo[], { countWaitMs }: Query, wrap: (rows: StreamInfo[]) => unknown): unknown {
    const { keyCounts } = this.streams
    if (countWaitMs === 0 || !rows.some((row) => keyCounts.appliesTo(row))) return wrap(rows)
    return Promise.all(rows.map((row) => keyCounts.counted(row, countWaitMs))).then(wrap)
  }

  #withTerms(info: StreamInfo, { terms, deletedFrom }: Query): StreamInfo {
    if (!terms) return info
    const { machine } = this.#replica
    const deleted = deletedFrom && { deletedCounts: machine.streams.deletedCounts(info.stream, deletedFrom) ?? [] }
    return { ...info, terms: machine.lastTerms(terms), machineVersion: machine.version, ...deleted }
  }

  #valueOf(session: ClientSession, query: Query): unknown {
    const { what, name = '', max = 1, exchange, headers } = query
    const permissions = this.#permissionsFor(session, query)
    const { machine } = this.#replica
    switch (what) {
      case 'queue': {
        const stats = machine.queues.stats(name)
        if (stats === undefined) throw noQueue(name)
        return permissions.stats(stats)
      }
      case 'isRouted':
        return machine.routing.isRouted(name)
      case 'deadLetters':
        if (machine.queues.stats(name) === undefined) throw noQueue(name)
        return permissions.deadLetters(name)
      case 'queues':
        return listOf(queueRows(machine, permissions, query.after), query)
      case 'exchange': {
        const exchange = machine.routing.exchange(name)
        if (exchange === undefined) throw noExchange(name)
        return exchange
      }
      case 'exchanges':
        return listOf(exchangeRows(machine, permissions, query.after), query)
      case 'bucket':
        return this.#node.bucket.status()
      case 'bucketTask':
        // A member with an older release would not understand the node's query.
        if (machine.version < BUCKET_VERSION)
          throw new MeshError('Unsupported', `a bucket needs machine version ${BUCKET_VERSION}`)
        return this.#node.bucket.runTask(name, query.task!)
      case 'nodes':
        return this.#node.members.resources()
      case 'closeConnection':
        return closeConnection(session, name, this.#node.members, this.#audit)
      case 'limits':
        return machine.limits()
      case 'virtualHosts': {
        if (name === '') return machine.routing.virtualHosts()
        const contents = machine.routing.virtualHostContents(name)
        if (contents === undefined)
          throw new MeshError('NotFound', virtualHostProblem(name) ?? `there is no virtual host '${name}'`)
        return contents
      }
      case 'overrides':
        return machine.queues.overrides().map(({ pattern, settings }) => ({ queues: pattern, settings }))
      case 'policies':
        return machine.queues.policies().filter(({ virtualHost }) => permissions.seesPoliciesOf(virtualHost))
      case 'route':
        return routeOf(machine, name, exchange === undefined ? undefined : { exchange, headers })
      case 'consumers': {
        const consumers = machine.queues.consumers(name, Math.min(max, CONSUMERS_MAX))
        if (consumers === undefined) throw noQueue(name)
        return consumers
      }
      case 'stream': {
        const stream = machine.streams.info(name)
        if (stream === undefined) throw noSuchStreamError(name)
        return this.#withKeyCounts([stream], query, ([counted]) => this.#withTerms(counted!, query))
      }
      case 'storeKeys':
        return this.streams.store(name).keys(query.search ?? '', query.offset ?? 0)
      case 'streams': {
        const list = listOf(streamRows(machine, permissions, query.after), query) as
          | StreamInfo[]
          | { rows: StreamInfo[] }
        if (Array.isArray(list)) return this.#withKeyCounts(list, query, (rows) => rows)
        return this.#withKeyCounts(list.rows, query, (rows) => ({ ...list, rows }))
      }
      case 'group':
        return this.#groups.details(query, permissions)
      case 'consumerGroups':
        return listOf(consumerGroupRows(machine, permissions, query), query)
      case 'schedules':
        return listSchedules(machine, session, query, this.#replica.wallNow())
      case 'nextRuns':
        return nextRuns(query, this.#replica.wallNow())
      case 'history':
        return this.#listings.history(name)
      case 'cluster':
        return permissions.status(this.#node.report.status())
      default:
        throw new MeshError('Protocol', `there is no query '${what as string}'`)
    }
  }
}

function noQueue(name: string): MeshError {
  return new MeshError('NotFound', queueNameProblem(name) ?? `there is no queue '${name}'`)
}

function noExchange(name: string): MeshError {
  return new MeshError('NotFound', exchangeNameProblem(name) ?? `there is no exchange '${name}'`)
}

function refuse(session: ClientSession, { id }: Query, { code, message }: MeshError): void {
  session.send(encodeSessionFrame(FrameKind.answer, { id, code, message }))
}

interface Listed {
  readonly name: string
  readonly row: QueueStats | ExchangeRow | StreamInfo | readonly ConsumerGroupStats[]
  /** A lower bound of the row's encoded size. */
  readonly bytes: number
  /** The number of partitions that the row describes. */
  readonly partitions?: number
}

function isPaged({ what, after }: Query): boolean {
  return after !== undefined && ['queues', 'exchanges', 'streams', 'consumerGroups'].includes(what)
}

/**
 * Builds the answer of a listing such as `queues`: one page if the query has an `after` cursor, and otherwise all rows.
 * Without a cursor, it throws as soon as the rows exceed the size limit of an answer.
 */
function listOf(listed: Iterable<Listed>, query: Query): unknown {
  const rows: Listed['row'][] = []
  let [total, totalPartitions] = [0, 0]
  let next: string | undefined
  for (const { name, row, bytes, partitions = 0 } of listed) {
    total += bytes
    totalPartitions += partitions
    if (!isPaged(query) && total > ANSWER_BYTES_MAX) throw tooLong()
    const isFull =
      total > PAGE_BYTES_MAX ||
      totalPartitions > PAGE_PARTITIONS_MAX ||
      (query.what === 'streams' && rows.length === PAGE_STREAMS_MAX)
    if (isPaged(query) && isFull && next !== undefined) return { rows, next }
    rows.push(row)
    next = name
  }
  return isPaged(query) ? { rows } : rows
}

function* queueRows(machine: Machine, permissions: QueryPermissions, after = ''): Iterable<Listed> {
  for (const name of machine.queues.names()) {
    if (name <= after || !permissions.seesQueue(name)) continue
    const row = machine.queues.stats(name)!
    let bytes = STATS_BYTES_MIN + name.length
    for (const binding of row.bindings) bytes += binding.length
    for (const source of row.boundTo ?? []) bytes += lengthOf(source)
    yield { name, row, bytes, partitions: row.group?.offsets.length ?? 0 }
  }
}

function* streamRows(machine: Machine, permissions: QueryPermissions, after = ''): Iterable<Listed> {
  for (const name of machine.streams.namesAfter(after)) {
    if (!permissions.seesStream(name)) continue
    const row = machine.streams.info(name)!
    let bytes = STATS_BYTES_MIN + name.length + ROUTE_BYTES_MIN * row.partitions.length
    for (const binding of row.bindings) bytes += binding.length
    yield { name, row, bytes, partitions: row.partitions.length }
  }
}

function* exchangeRows(machine: Machine, permissions: QueryPermissions, after = ''): Iterable<Listed> {
  for (const row of machine.routing.exchanges(after)) {
    if (!permissions.seesExchange(row.exchange)) continue
    const bindings = row.bindings.filter(({ queue }) => queue === undefined || !permissions.isHidden(queue))
    let bytes = STATS_BYTES_MIN + row.exchange.length
    for (const binding of bindings) bytes += ROUTE_BYTES_MIN + lengthOf(binding)
    yield { name: row.exchange, row: { ...row, bindings }, bytes }
  }
}

/** Yields the rows of the query `consumerGroups`. A row has some or all streams of one Kafka or Redis group. */
function* consumerGroupRows(machine: Machine, permissions: QueryPermissions, { name, after }: Query): Iterable<Listed> {
  for (const all of machine.consumerGroups.stats(after, name || undefined)) {
    const row = all.filter(({ group, stream }) => permissions.seesOffsets(group, stream))
    let [bytes, partitions] = [0, 0]
    for (const { group, stream, offsets } of row) {
      bytes += STATS_BYTES_MIN + group.length + stream.length + ROUTE_BYTES_MIN * offsets.length
      partitions += offsets.length
    }
    if (row.length > 0) yield { name: machine.consumerGroups.cursorAfter(row.at(-1)!), row, bytes, partitions }
  }
}

/** Returns the total length of a binding's string fields, to estimate its size in an answer. */
function lengthOf(row: ExchangeSource | ExchangeTarget): number {
  return Object.values(row).reduce<number>((sum, text) => sum + text.length, 0)
}

function routeOf(machine: Machine, topic: string, to: ExchangeMessage | undefined): Destinations {
  const problem = to === undefined ? topicProblem(topic) : routingKeyProblem(topic)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  const route = machine.routing.destinations(topic, to)
  if (route === undefined) throw noExchange(to!.exchange)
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

function tooManyQueries(): MeshError {
  return new MeshError('Overloaded', 'too many queries are waiting for answers')
}

function tooLong(): MeshError {
  return new MeshError(
    'LimitExceeded',
    `the answer is longer than ${ANSWER_BYTES_MAX} bytes; ask for single queues, or use queuePage`,
  )
}
