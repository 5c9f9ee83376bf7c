/**
 * Finds a message by its id: first its position in the log, then the queues that refer to that position. One query
 * scans only part of the log. The client requests the rest, so it can stop at any time.
 */
import { type Clock, type Entry, EntryType } from '../../../raft/index.ts'
import { FrameKind, logHeader, viewOf } from '../../../wire/frame.ts'
import { isPublishKind } from '../../../wire/frames/publish-header.ts'
import type { FoundCopy, FoundMessage, MessageSearch } from '../../../wire/frames/queries.ts'
import { limits } from '../../../wire/limits.ts'
import { allDeadLetterRecords } from '../../../wire/message/dead-letter-history.ts'
import { nextTurn, runInSlices } from '../../base/time-slice.ts'
import { entryIndexOf, type Machine, type MessageCopy, messagePosition, StoredFrame } from '../../machine/index.ts'
import { type BodyReader, MessageReader } from '../../replica/body-reader.ts'
import { SEARCH_MS } from './message-source.ts'
import { readDeadLetterRecords } from './peek.ts'

/** The most log reads that one binary search for a message may make before it gives up. */
export const PROBES_MAX = 48

/**
 * The search for a message by its id ends when it has found the message in this many log entries. There may be many,
 * since each group of a stream may get its copy from a separate backfill.
 */
const ENTRIES_MAX = 2 * limits.groupsPerStreamMax

/** One occurrence in the log of a frame with messages. A frame that was resent may occur several times. */
export interface SentFrame {
  readonly session: number
  /** When it sent the frame, the publisher had seen the outcomes up to this sequence number. */
  readonly seen: number
  readonly entry: Entry
  readonly frame: number
  readonly first: number
  readonly count: number
  /** True for a backfill frame, which does not come from the publisher but copies messages from a stream to a group. */
  readonly isBackfill: boolean
}

/**
 * Answers the query `find`, which looks for a message by its id in all queues. The publisher's frame may be in the log
 * more than once, since it is sent again after a lost peer connection. Only one of these frames takes effect, and the
 * queues refer to that one. So the search ends once a queue has the message, unless the message may have been
 * backfilled: each backfill of a stream group puts the message into the log again.
 *
 * For a user with limited permissions, `isVisible` says which queues' copies of the message the user may see. Such a
 * user learns the message's topic only if a copy is visible.
 */
export async function findMessage(
  machine: Machine,
  bodies: BodyReader,
  sought: MessageSearch,
  clock: Clock,
  isVisible?: (copy: MessageCopy) => boolean,
): Promise<FoundMessage> {
  const span = machine.sessions.spanOf(sought)
  const { session, sequence, from = span.from, to = span.isBackfilled ? machine.appliedIndex : span.to } = sought
  const reader = new MessageReader()
  let published: FoundMessage['published']
  let isKnown = wasApplied(machine, session, sequence)
  const sessions = new Set([session])
  const framesIn = (entry: Entry) => framesOf(entry, sessions).filter((sent) => has(sent, sequence))
  /** Returns the positions of the sought message in the entry, and records the message's topic and publish time. */
  const positionsIn = (entry: Entry) =>
    framesIn(entry).map(({ frame, first }) => {
      const position = messagePosition(frame, sequence - first)
      isKnown = true
      const message = reader.read(entry, position, 1)
      if (message !== undefined) published = { topic: message.topic, wallMs: message.wallMs }
      return position
    })
  const copiesAt = async (positions: ReadonlyMap<number, readonly number[]>) => {
    const copies = await runInSlices(clock, machine.queues.find(positions))
    return await withErrors(bodies, isVisible === undefined ? copies : copies.filter(isVisible))
  }
  const copiesIn = async (entry: Entry) => {
    const positions = positionsIn(entry)
    return positions.length === 0 ? [] : await copiesAt(new Map([[entry.index, positions]]))
  }
  const answer = (rest: Pick<FoundMessage, 'copies'> & Partial<FoundMessage>): FoundMessage => {
    const isShown = isVisible === undefined || rest.copies.length > 0
    return { ...(published && isShown && { published }), ...rest }
  }
  /**
   * Looks for further copies of the message in backfill frames, from the log index `start` on. `known` has the indexes
   * of the entries that were found earlier. The answer lists the queued messages that refer to any found entry.
   */
  const withBackfills = async (known: readonly number[], start: number) => {
    const entries = new Set(known.slice(0, ENTRIES_MAX))
    const endMs = clock.now() + SEARCH_MS
    for await (const index of backfilledEntries(machine, clock, start)) {
      if (index > to || entries.size >= ENTRIES_MAX) break
      const entry = await bodies.entryAt(index)
      if (entry !== undefined && framesIn(entry).length > 0) entries.add(index)
      if (clock.now() >= endMs) return answer({ rest: { from: index + 1, to, entries: [...entries] }, copies: [] })
    }
    const positions = new Map<number, number[]>()
    for (const index of entries) {
      const entry = await bodies.entryAt(index)
      if (entry !== undefined) positions.set(index, positionsIn(entry))
    }
    return answer({ copies: await copiesAt(positions), ...(isKnown !== undefined && { isKnown }) })
  }
  const finish = ({ index }: Entry, copies: readonly FoundCopy[]) =>
    span.isBackfilled ? withBackfills([index], span.from) : answer({ copies })
  if (isKnown === false) return answer({ copies: [], isKnown })
  if (sought.entries !== undefined) return await withBackfills(sought.entries, from)
  const near = sought.from === undefined ? await bisect(bodies, { session, sequence, ...span }) : []
  const likely = near.find((sent) => has(sent, sequence))?.entry
  const found = likely === undefined ? [] : await copiesIn(likely)
  if (found.length > 0) return await finish(likely!, found)
  const endMs = clock.now() + SEARCH_MS
  for (let next = from; next <= to;) {
    if (next > from && clock.now() >= endMs) return answer({ rest: { from: next, to }, copies: [] })
    const entries = await bodies.read(next)
    if (entries.length === 0) break
    for (const entry of entries) {
      const copies = await copiesIn(entry)
      if (copies.length > 0) return await finish(entry, copies)
    }
    next = entries.at(-1)!.index + 1
    // Yield to the event loop, since reads of cached entries do not.
    await nextTurn(clock)
  }
  return answer({ copies: [], ...(isKnown !== undefined && { isKnown }) })
}

/** Yields log indexes, starting at `first`, of the entries that may hold backfilled messages of a queue. */
async function* backfilledEntries({ queues }: Machine, clock: Clock, first: number): AsyncGenerator<number> {
  for (let indexes = queues.nextBackfilledEntries(first); indexes.length > 0;) {
    yield* indexes
    await nextTurn(clock)
    indexes = queues.nextBackfilledEntries(indexes.at(-1)! + 1)
  }
}

/** Returns undefined if the answer is no longer known because the session has ended. */
export function wasApplied(machine: Machine, session: number, sequence: number): boolean | undefined {
  const info = machine.sessions.get(session)
  if (info !== undefined) return sequence <= info.lastSequence
  return entryIndexOf(session) > machine.appliedIndex ? false : undefined
}

const SHORT_PROBE_BYTES = 32 * 1024

/**
 * Finds a frame with the message by binary search, since a session's sequences increase along the log. Returns that
 * frame and the session's other frames from the same read. Where a probe finds no frame of the session, the earlier
 * half is searched first. The search may fail if the session seldom publishes, or if frames were resent. A full scan is
 * needed then. The search ignores backfill frames, which repeat old sequence numbers.
 */
export async function bisect(
  bodies: BodyReader,
  { session, sequence, from, to }: Required<Omit<MessageSearch, 'entries'>>,
): Promise<SentFrame[]> {
  const sessions = new Set([session])
  const framesIn = (entries: readonly Entry[]) =>
    entries.flatMap((entry) => framesOf(entry, sessions, PUBLISHING_KINDS))
  /** A stack of the log ranges that are left to search, with the earliest range on top. */
  let ranges: [low: number, high: number][] = [[from, to]]
  for (let probes = 0; probes < PROBES_MAX && ranges.length > 0; probes++) {
    const [low, high] = ranges.pop()!
    const middle = Math.floor((low + high) / 2)
    // Try a short read first. A single frame of the session is enough to decide in which half the search continues.
    let entries = await bodies.read(middle, SHORT_PROBE_BYTES)
    if (framesIn(entries).length === 0) entries = await bodies.read(middle)
    const frames = framesIn(entries)
    if (frames.some((sent) => has(sent, sequence))) return frames
    const next = (entries.at(-1)?.index ?? high) + 1
    if (frames.some(({ first }) => sequence < first)) ranges = []
    else if (next <= high) ranges.push([next, high])
    if (low < middle && !frames.some(({ first }) => first < sequence)) ranges.push([low, middle - 1])
  }
  return []
}

export function has({ first, count }: SentFrame, sequence: number): boolean {
  return sequence >= first && sequence < first + count
}

const PUBLISHING_KINDS: readonly number[] = [
  FrameKind.publish,
  FrameKind.batch,
  FrameKind.pipeline,
  FrameKind.flow,
  FrameKind.fire,
]
const KINDS_WITH_MESSAGES: readonly number[] = [...PUBLISHING_KINDS, FrameKind.backfill]

/** `sessions` has the ids of sessions and of schedules. */
export function framesOf(
  entry: Entry,
  sessions: Pick<ReadonlySet<number>, 'has'>,
  kinds = KINDS_WITH_MESSAGES,
): SentFrame[] {
  const frames: SentFrame[] = []
  if (entry.type !== EntryType.command) return frames
  const view = viewOf(entry.data)
  for (const frame of StoredFrame.all(entry.data, view)) {
    const { at, number } = frame
    const [kind, session] = [logHeader.kind(view, at), logHeader.session(view, at)]
    if (!kinds.includes(kind) || !sessions.has(session)) continue
    const first = logHeader.sequence(view, at)
    // `seen` is the last sequence number whose outcome the sender has seen. Only publish frames have it in their
    // header. For a schedule's frame, all earlier runs count as seen, since a leader proposes a run only after it has
    // applied the previous run.
    const seen = isPublishKind(kind) ? logHeader.seen(view, at) : first - 1
    frames.push({
      session,
      seen,
      entry,
      frame: number,
      first,
      count: frame.numbersEnd,
      isBackfill: kind === FrameKind.backfill,
    })
  }
  return frames
}

/**
 * Completes the dead-letter records of each queued copy of a message. It reads the handlers' errors from the log. A
 * dead letter that has passed through a stream has its earlier records encoded in the message, and these are added too.
 */
async function withErrors(bodies: BodyReader, copies: readonly MessageCopy[]): Promise<FoundCopy[]> {
  const all: FoundCopy[] = []
  const reader = new MessageReader()
  for (const { index, position, ...copy } of copies) {
    const deaths = await readDeadLetterRecords(bodies, copy.deaths)
    const entry = await bodies.entryAt(index)
    const stored = entry && reader.read(entry, position, 1)
    all.push({ ...copy, deaths: stored === undefined ? deaths : allDeadLetterRecords(stored.message, deaths) })
  }
  return all
}
