/**
 * Answers the query `locate`, which finds messages in one queue by their ids. Like `find`, it first looks up each
 * message's position in the log, and then searches the queue for that position.
 *
 * The state's index of publishes usually names the one entry that has a message. For an old message it gives a span of
 * the log. A resent frame may be in that span more than once, and the queue refers only to the copy that took effect. A
 * binary search usually finds that copy. Otherwise the span's entries that the queue refers to are scanned, which may
 * take several queries. The search for a message ends at a frame in which the publisher reports that it has seen the
 * message's outcome.
 *
 * Each backfill of a stream group writes a message to the log again, and a queue may have a copy from each backfill. So
 * if a message may have been backfilled, the scan continues through all entries that may have backfill frames.
 */
import { MeshError } from '../../../wire/errors.ts'
import type { QueryRequest } from '../../../wire/frames/queries.ts'
import { limits } from '../../../wire/limits.ts'
import type { MessagePage, MessageRef } from '../../../wire/model/queued-message.ts'
import { nextTurn, runInSlices } from '../../base/time-slice.ts'
import {
  type DeadLetterFilter,
  holdsRange,
  type Machine,
  messagePosition,
  normalizeRanges,
  type QueuedCopy,
  type Range,
  type Ranges,
} from '../../machine/index.ts'
import { bisect, framesOf, has, PROBES_MAX, type SentFrame, wasApplied } from './find.ts'
import { matchesAll, readCopies, unreadOf } from './list.ts'
import { cursorText, type MessageSource, readCursor, SEARCH_MS } from './message-source.ts'
import { locateUnread } from './unread/scan.ts'

interface MessageId {
  readonly session: number
  readonly sequence: number
}

/** A position in the log that holds one of the sought messages. */
interface Candidate {
  readonly id: MessageId
  readonly index: number
  readonly position: number
  readonly isBackfill: boolean
}

/**
 * The state of a search for messages by id. It is encoded in the cursor with which the client's next query continues.
 */
interface Progress {
  /** The log indexes `from` to `to` are left to scan. `from` is 0 until the binary search of the log has run. */
  readonly from: number
  readonly to: number
  /**
   * How many of the messages found in this part of the log were already returned. If they do not all fit into one
   * answer, the next query searches the same part again and skips this many.
   */
  readonly skipped: number
  /** The ids of the sought messages whose publisher's frame has not been found in the log yet. */
  readonly ids: readonly MessageId[]
  /**
   * The ids of the messages that are now searched for only in backfill frames. The search for their original publish
   * frames is over.
   */
  readonly backfilledIds: readonly MessageId[]
}

type LocateQuery = QueryRequest<'locate'>

/** Returns undefined if there is no such queue. Throws MeshError Validation or LimitExceeded. */
export async function locateMessages(
  source: MessageSource,
  query: LocateQuery,
  filter: DeadLetterFilter,
): Promise<MessagePage | undefined> {
  const { name = '', messages: refs = [] } = query
  if (refs.length === 0 || refs.length > limits.namedMessagesMax) {
    throw new MeshError('Validation', `a query locates 1 to ${limits.namedMessagesMax} messages`)
  }
  const unread = unreadOf(source.machine, name, filter)
  if (query.unread !== true) {
    const page = await locateInQueue(source, query, filter)
    return page && unread ? { ...page, isGroup: true } : page
  }
  if (unread === undefined) return { messages: [] }
  return await locateUnread(source, unread, (await begin(source, name, refs, filter)).ids, query)
}

/**
 * Completes the last page of a search that has not found its one message. The message may be a job that holds its dedup
 * id in a Redis worker's processing list.
 */
export async function withProcessingJob(
  { machine, clock }: MessageSource,
  page: MessagePage,
  { name = '', messages: refs = [] }: LocateQuery,
  filter: DeadLetterFilter,
  mayRead: (queue: string) => boolean,
): Promise<MessagePage> {
  if (page.messages.length > 0 || page.next !== undefined || refs.length !== 1 || !matchesAll(filter)) return page
  const finding = machine.queues.processingJob(name, refs[0]!)
  const job = finding && (await runInSlices(clock, finding))
  if (job === undefined) return page
  const { list, ...id } = job
  return { ...page, processing: mayRead(list) ? job : id }
}

async function locateInQueue(
  source: MessageSource,
  { name = '', messages: refs = [], withBodies = false, after }: LocateQuery,
  filter: DeadLetterFilter,
): Promise<MessagePage | undefined> {
  const { machine } = source
  const progress = after === undefined ? await begin(source, name, refs, filter) : progressOf(after)
  const { candidates, from, ids } = await (progress.from === 0
    ? search(source, progress)
    : scan(source, name, progress))
  const positions = new Map<number, number[]>()
  for (const { index, position } of candidates) positions.getOrInsert(index, []).push(position)
  const locating = machine.queues.locate(name, positions, filter)
  if (locating === undefined) return undefined
  const copies = candidates.length === 0 ? [] : await runInSlices(source.clock, locating)
  const { messages, read } = await readCopies(source, name, copies.slice(progress.skipped), withBodies)
  const skipped = progress.skipped + read
  if (skipped < copies.length) return { messages, next: textOf({ ...progress, skipped }) }
  const published = candidates.filter((each) => !each.isBackfill && copies.some((copy) => isAt(copy, each)))
  const found = new Set(published.map(({ id }) => id))
  const left = ids.filter((id) => !found.has(id))
  const backfilledIds = allOf(progress).filter((id) => !left.includes(id) && machine.sessions.spanOf(id).isBackfilled)
  if (left.length + backfilledIds.length === 0 || from > progress.to) return { messages }
  return { messages, next: textOf({ from, to: progress.to, skipped: 0, ids: left, backfilledIds }) }
}

function allOf({ ids, backfilledIds }: Progress): MessageId[] {
  return [...ids, ...backfilledIds]
}

function isAt({ handle }: QueuedCopy, { index, position }: Candidate): boolean {
  return handle.index === index && handle.position === position
}

/**
 * Returns the initial state of a search. The query names messages by id or by dedup id. Both are resolved to distinct
 * message ids, leaving out those that the cluster has certainly never applied.
 */
async function begin(
  { machine, clock }: MessageSource,
  name: string,
  refs: readonly MessageRef[],
  filter: DeadLetterFilter,
): Promise<Progress> {
  const ids = new Map<string, MessageId>()
  for (const ref of refs) {
    const finding = 'dedupId' in ref ? machine.queues.withDedupId(name, ref.dedupId, filter) : undefined
    for (const id of 'dedupId' in ref ? (finding ? await runInSlices(clock, finding) : []) : [ref]) {
      if (wasApplied(machine, id.session, id.sequence) !== false) ids.set(`${id.session} ${id.sequence}`, id)
    }
    if (ids.size > limits.namedMessagesMax) {
      const message = `more than ${limits.namedMessagesMax} messages have these dedup ids; name the messages by their ids, or dead letters by their origin too`
      throw new MeshError('LimitExceeded', message)
    }
  }
  // Skip the binary search of the log if the entries are known, or if the queue is short. Scanning the few entries that
  // the queue refers to takes no more reads than that search may need.
  const areKnown = [...ids.values()].map((id) => machine.sessions.spanOf(id)).every(({ from, to }) => from === to)
  const { ready = 0, delayed = 0, unsettled = 0, blocked = 0 } = machine.queues.get(name) ?? {}
  return {
    from: areKnown || ready + delayed + unsettled + blocked <= PROBES_MAX ? 1 : 0,
    to: machine.appliedIndex,
    skipped: 0,
    ids: [...ids.values()],
    backfilledIds: [],
  }
}

/**
 * The result of searching one part of the log. `candidates` are the positions at which wanted messages were found.
 * `from` is the log index at which the scan continues. `ids` are the messages whose publish frames may still come later
 * in the log.
 */
type Step = Pick<Progress, 'from' | 'ids'> & { readonly candidates: readonly Candidate[] }

async function search({ machine, bodies }: MessageSource, { ids }: Progress): Promise<Step> {
  const candidates: Candidate[] = []
  /**
   * The frames from the last binary search. They are tried first for the next id, since messages that are sought
   * together were often published together.
   */
  let frames: readonly SentFrame[] = []
  for (const id of ids.toSorted((a, b) => a.session - b.session || a.sequence - b.sequence)) {
    const isIt = (sent: SentFrame) => sent.session === id.session && has(sent, id.sequence)
    if (!frames.some(isIt)) frames = await bisect(bodies, { ...id, ...machine.sessions.spanOf(id) })
    const sent = frames.find(isIt)
    if (sent !== undefined) candidates.push(candidateOf(id, sent))
  }
  return { candidates, from: 1, ids }
}

async function scan({ machine, bodies, clock }: MessageSource, name: string, progress: Progress): Promise<Step> {
  const all = allOf(progress)
  const onlyBackfilled = progress.ids.length === 0
  const { ranges, end } = rangesToScan(machine, progress)
  let indexes: readonly number[] = []
  /** Returns the index of the first entry to scan, at or after `index`, that the queue refers to. */
  const nextFrom = (index: number) => {
    for (const [first, count] of ranges) {
      if (first + count > index && (indexes.at(-1) ?? 0) < index)
        indexes = machine.queues.nextEntries(name, Math.max(first, index), onlyBackfilled, first + count - 1) ?? []
    }
    return indexes.find((each) => each >= index) ?? Math.max(index, end + 1)
  }
  const endMs = clock.now() + SEARCH_MS
  const candidates: Candidate[] = []
  const sessions = new Set(all.map(({ session }) => session))
  let { ids } = progress
  let from = nextFrom(progress.from)
  const hasAll = () => ids.every((id) => candidates.some((each) => each.id === id && !each.isBackfill))
  while (from <= end) {
    const entries = await (holdsRange(ranges, from + 1) ? bodies.read(from) : bodies.readOne(from))
    for (const sent of entries.flatMap((entry) => framesOf(entry, sessions))) {
      for (const id of sent.isBackfill ? all : ids) {
        if (id.session !== sent.session) continue
        if (has(sent, id.sequence)) candidates.push(candidateOf(id, sent))
        else if (sent.seen >= id.sequence && !sent.isBackfill) ids = ids.filter((each) => each !== id)
      }
    }
    from = nextFrom((entries.at(-1)?.index ?? end) + 1)
    if (from > end || clock.now() >= endMs || (!onlyBackfilled && hasAll())) break
    // Yield to the event loop, since reads of cached entries do not.
    await nextTurn(clock)
  }
  return { candidates, from, ids: from > end ? [] : ids }
}

/**
 * Returns the ranges of log indexes that may hold the messages, up to the index `end`. While publishers' frames are
 * sought, that is the last entry that may have one. A later scan, which skips more entries, looks for backfills after it.
 */
function rangesToScan({ sessions }: Machine, progress: Progress): { readonly ranges: Ranges; readonly end: number } {
  const { ids, to } = progress
  const end = ids.length === 0 ? to : Math.min(to, Math.max(...ids.map((id) => sessions.spanOf(id).to)))
  const ranges = allOf(progress).map((id): Range => {
    const span = sessions.spanOf(id)
    return [span.from, Math.max(0, (span.isBackfilled ? end : Math.min(end, span.to)) + 1 - span.from)]
  })
  return { ranges: normalizeRanges(ranges), end }
}

function candidateOf(id: MessageId, { entry, frame, first, isBackfill }: SentFrame): Candidate {
  return { id, index: entry.index, position: messagePosition(frame, id.sequence - first), isBackfill }
}

function textOf(progress: Progress): string {
  const { from, to, skipped, ids } = progress
  const pairs = allOf(progress).flatMap(({ session, sequence }) => [session, sequence])
  return cursorText('located', [from, to, skipped, ids.length, ...pairs])
}

function progressOf(text: string): Progress {
  const [from = 0, to = 0, skipped = 0, count = 0, ...rest] = readCursor(text, 'located', 6).map((each) =>
    Math.abs(Math.trunc(each)),
  )
  const ids = rest.flatMap((session, i) => (i % 2 === 0 ? [{ session, sequence: rest[i + 1] ?? 0 }] : []))
  return { from, to, skipped, ids: ids.slice(0, count), backfilledIds: ids.slice(count) }
}
