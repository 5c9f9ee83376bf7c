/**
 * Answers clients' queries from the node's own replica. For a consistent query, the replica first catches up with
 * everything that is committed (ReadIndex).
 */

import { type Clock, isInvariantError } from '../../../raft/index.ts'
import { lengthOfParts } from '../../../wire/collections/byte-parts.ts'
import { MeshError } from '../../../wire/errors.ts'
import { FrameKind } from '../../../wire/frame.ts'
import type { CursorPage } from '../../../wire/frames/partition-page.ts'
import { isLongPoll, type Query } from '../../../wire/frames/queries.ts'
import { CLIENT_FRAME_BYTES_MAX, encodeSessionFrame } from '../../../wire/frames/session.ts'
import type { StreamCursor } from '../../../wire/model/stream.ts'
import { Access } from '../../auth/access.ts'
import { inTurn } from '../../base/in-turn.ts'
import { SendBudget } from '../../base/send-budget.ts'
import type { WriteScheduler } from '../../base/write-scheduler.ts'
import type { BodyReader } from '../../replica/body-reader.ts'
import type { Replica } from '../../replica/replica.ts'
import type { ClientSession, QueryHandler } from '../client-session.ts'
import { PartitionReader } from '../reads/partition-reader.ts'
import { SharedPolls } from '../reads/shared-polls.ts'
import { StreamReads } from '../reads/stream-reads.ts'
import { RedisGateway } from '../redis/gateway.ts'
import { auditOf } from './audit.ts'
import { DryRuns } from './dry-runs.ts'
import { GroupQueries } from './health/groups.ts'
import { JobReads } from './jobs/reads.ts'
import { type JobOutcome, JobWaits } from './jobs/waits.ts'
import type { Listings } from './listings.ts'
import { QueryPermissions } from './permissions.ts'
import { SerialReads } from './serial-reads.ts'
import { ANSWER_BYTES_MAX, tooLong } from './sized-answers.ts'
import { EncodedAnswer, type Parsed, type QueriesNode, type QueryContext, type QueryServices } from './table/row.ts'
import { type ParsedQuery, parse, rowOf } from './table/table.ts'

/** An adapter's work to convert and encode one message of a stream, as a number of bytes for the `WriteScheduler`. */
const CONVERSION_BYTES = 1024

/** `isLarge` tells whether the answer may exceed `ANSWER_BYTES_MAX`. */
interface Reply {
  readonly session: ClientSession
  readonly id: number
  readonly isLarge: boolean
}

export class Queries implements QueryHandler {
  readonly streams: StreamReads
  readonly partitions: PartitionReader
  readonly redis: RedisGateway
  readonly jobs: JobWaits
  readonly #replica: Pick<Replica, 'barrier'>
  readonly #services: QueryServices
  /** Caches the query context of each session, since a client may send very many queries, such as one for each job. */
  readonly #contexts = new WeakMap<ClientSession, QueryContext>()
  readonly #serial: SerialReads
  readonly #writes: WriteScheduler

  constructor(
    replica: Pick<Replica, 'machine' | 'barrier' | 'wallNow' | 'isAlone'>,
    bodies: BodyReader,
    listings: Listings,
    node: QueriesNode,
    clock: Clock,
    access = new Access([]),
    sendBudget = new SendBudget(clock),
  ) {
    const { machine } = replica
    const sources = { replica, bodies, segments: () => node.segments.reader, clock }
    this.#replica = replica
    this.#writes = sendBudget.writes
    this.#serial = new SerialReads(machine, clock)
    this.partitions = new PartitionReader(sources, sendBudget.writes)
    this.streams = new StreamReads(sources, this.partitions)
    this.redis = new RedisGateway(sources, this.partitions)
    const source = { machine, bodies, partitions: this.partitions, clock }
    this.jobs = new JobWaits(source, () => (node.report.status() as { missingBodies: number }).missingBodies > 0)
    this.#services = {
      ...source,
      node,
      access,
      listings,
      streams: this.streams,
      polls: new SharedPolls({ clock, machine, streams: this.streams, sendBudget }),
      groups: new GroupQueries(source, listings.progress),
      jobReads: new JobReads(machine, bodies, clock),
      jobWaits: this.jobs,
      dryRuns: new DryRuns(clock, node.heap),
      wallNow: () => replica.wallNow(),
    }
  }

  /** Throws MeshError `Protocol` if a field of the query is malformed. Any other error is sent as the answer. */
  answer(session: ClientSession, received: Query): void {
    const row = rowOf(received.what)
    const query = parse(row, received)
    const applies = (rule?: true | ((query: ParsedQuery) => boolean)) =>
      typeof rule === 'function' ? rule(query) : rule === true
    const reply = { session, id: query.id, isLarge: applies(row.isLarge) }
    const context = this.#contextOf(session)
    const { permissions } = context
    const audit = row.audit === 'none' ? undefined : auditOf(this.#services.access, session, query, row.audit)
    try {
      row.permission(query, permissions)
    } catch (error) {
      if ((error as MeshError).code === 'Forbidden') audit?.forbidden()
      return refuse(reply, error as MeshError)
    }
    const scheduler = isLongPoll(query) ? session.longPollScheduler : session.queryScheduler
    if (!scheduler.take()) return refuse(reply, tooManyQueries())
    audit?.allowed()

    const ready = (read: () => unknown) => scheduler.ready(() => answerNow(reply, read))
    const fail = (failure: unknown) => ready(throwing(failure))
    const run = (due: Parsed, outcome?: JobOutcome) => {
      const read = () => {
        if (!row.isCheckedOnce) row.permission(due, permissions)
        return row.answer(due, context, { outcome, audit: (result) => audit?.write(result) })
      }
      if (!applies(row.isSerial)) return ready(read)
      const start = async () => await read()
      const reading = row.isSmall
        ? this.#serial.runSmall(session, start, () => row.isSmall!(due, context))
        : this.#serial.run(session, start)
      reading.then((value) => ready(() => value), fail)
    }
    const answer = () => (row.wait && isLongPoll(query) ? row.wait(query, context, run) : run(query))
    if (query.consistent !== true) return answer()
    if (isLongPoll(query)) row.beforeBarrier?.(query, context)
    this.#replica.barrier().then(answer, (failure) => fail(new MeshError('NoQuorum', String(failure))))
  }

  /**
   * Reads a stream for an adapter. It works like the query `readStream`, and shares the session's limits on queries,
   * but does not encode the answer. `check` is called after any wait for messages, and must throw if the session may no
   * longer read the stream.
   */
  readStream(session: ClientSession, name: string, cursor: StreamCursor, check: () => void): Promise<CursorPage> {
    const scheduler = session.longPollScheduler
    return new Promise((resolve) => {
      if (!scheduler.take()) throw tooManyQueries()
      this.streams.whenReadable(name, cursor, (unseen) => {
        const reading = this.#serial.run(session, () => {
          return inTurn(this.#writes, () => {
            check()
            const page = this.streams.read(name, unseen)
            this.#writes.spend(CONVERSION_BYTES * this.streams.unreadInPage(name, unseen))
            return page
          })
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

  #contextOf(session: ClientSession): QueryContext {
    let context = this.#contexts.get(session)
    if (context === undefined) {
      context = { session, permissions: new QueryPermissions(session, this.#services.machine), ...this.#services }
      this.#contexts.set(session, context)
    }
    return context
  }
}

/**
 * Sends the query's answer, or the MeshError that `read` throws, and returns the size of the answer in bytes. Any other
 * error closes the client's socket; only a violated invariant is rethrown.
 */
function answerNow(reply: Reply, read: () => unknown): number {
  const { session, id, isLarge } = reply
  if (!session.socket.open) return 0
  try {
    if (session.congested) throw new MeshError('Overloaded', 'the client reads too slowly')
    const value = read()
    if (value instanceof Promise) return answerLater(reply, value)
    const frame =
      value instanceof EncodedAnswer ? value.encode(id) : [encodeSessionFrame(FrameKind.answer, { id, value })]
    const length = lengthOfParts(frame)
    if (isLarge && length > CLIENT_FRAME_BYTES_MAX)
      throw new MeshError('LimitExceeded', 'the answer does not fit into a frame')
    if (!isLarge && length > ANSWER_BYTES_MAX) throw tooLong()
    session.sendParts(frame)
    if (value instanceof EncodedAnswer) value.onSent()
    return length
  } catch (error) {
    if (isInvariantError(error)) throw error
    if (error instanceof MeshError) refuse(reply, error)
    else session.socket.fail(error)
    return 0
  }
}

/** Until `value` has settled, the query does not delay the session's reads of messages. */
function answerLater(reply: Reply, value: Promise<unknown>): 0 {
  const scheduler = reply.session.queryScheduler
  const isAdmitted = scheduler.take()
  const ready = (read: () => unknown) => isAdmitted && scheduler.ready(() => answerNow(reply, read))
  value.then(
    (known) => ready(() => known),
    (failure: unknown) => ready(throwing(failure)),
  )
  if (!isAdmitted) throw tooManyQueries()
  return 0
}

function throwing(failure: unknown): () => never {
  return () => {
    throw failure
  }
}

function refuse({ session, id }: Reply, { code, message }: MeshError): void {
  session.send(encodeSessionFrame(FrameKind.answer, { id, code, message }))
}

function tooManyQueries(): MeshError {
  return new MeshError('Overloaded', 'too many queries are waiting for answers')
}
