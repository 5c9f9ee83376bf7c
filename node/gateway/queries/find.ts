/**
 * Finds a message by its id: first its position in the log, then the queues that refer to that position. One query
 * scans only part of the log. The client requests the rest, so it can stop at any time.
 */
import { type Clock, type Entry, EntryType } from '../../../raft/index.ts'
import { FrameKind, logHeader, viewOf } from '../../../wire/frame.ts'
import type { FoundCopy, FoundMessage, MessageSearch } from '../../../wire/frames/session.ts'
import { nextTurn } from '../../base/time-slice.ts'
import { type BodyReader, MessageReader } from '../../group/body-reader.ts'
import { entryIndexOf, type Machine, type MessageCopy, messagePosition, StoredFrame } from '../../machine/index.ts'
import { readDeaths } from './peek.ts'

/** The time budget of one query, milliseconds. */
const SEARCH_MS = 1_000

/** A copy of the publisher's frame in the log. */
interface SentFrame {
  readonly entry: Entry
  /** Its number in the entry. */
  readonly frame: number
  /** Sequence of its first message. */
  readonly first: number
  readonly count: number
}

/**
 * The publisher's frame may be in the log more than once, since it is sent again after a lost link. Only one copy takes
 * effect, and the queues refer to that one. So the search ends where a queue has the message.
 *
 * `isVisible` filters the copies for a user with limited rights. Such a user gets the topic only together with a copy.
 */
export async function findMessage(
  machine: Machine,
  bodies: BodyReader,
  sought: MessageSearch,
  clock: Clock,
  isVisible?: (copy: MessageCopy) => boolean,
): Promise<FoundMessage> {
  const { session, sequence, from = entryIndexOf(session), to = machine.appliedIndex } = sought
  const reader = new MessageReader()
  let published: FoundMessage['published']
  let isKnown = wasApplied(machine, session, sequence)
  /** Returns the queues that have the message of this frame. */
  const copiesOf = async ({ entry, frame, first }: SentFrame) => {
    const position = messagePosition(frame, sequence - first)
    isKnown = true
    const message = reader.read(entry, position, 1)
    if (message !== undefined) published = { topic: message.topic, wallMs: message.wallMs }
    const copies = await runInSlices(machine.find(entry.index, position), clock)
    return await withErrors(bodies, isVisible === undefined ? copies : copies.filter(isVisible))
  }
  const answer = (rest: Pick<FoundMessage, 'copies'> & Partial<FoundMessage>): FoundMessage => {
    const isShown = isVisible === undefined || rest.copies.length > 0
    return { ...(published && isShown && { published }), ...rest }
  }
  if (isKnown === false) return answer({ copies: [], isKnown })
  const likely = sought.from === undefined ? await bisect(bodies, { session, sequence, from, to }) : undefined
  const found = likely === undefined ? [] : await copiesOf(likely)
  if (found.length > 0) return answer({ copies: found })
  const endMs = clock.now() + SEARCH_MS
  for (let next = from; next <= to; ) {
    if (next > from && clock.now() >= endMs) return answer({ rest: { from: next, to }, copies: [] })
    const entries = await bodies.read(next)
    if (entries.length === 0) break
    for (const sent of entries.flatMap((entry) => framesOf(entry, session))) {
      const copies = has(sent, sequence) ? await copiesOf(sent) : []
      if (copies.length > 0) return answer({ copies })
    }
    next = entries.at(-1)!.index + 1
  }
  return answer({ copies: [], ...(isKnown !== undefined && { isKnown }) })
}

/** Whether the cluster has applied a message with this sequence. Undefined if unknown. */
function wasApplied(machine: Machine, session: number, sequence: number): boolean | undefined {
  const summary = machine.session(session)
  if (summary !== undefined) return sequence <= summary.lastSequence
  return entryIndexOf(session) > machine.appliedIndex ? false : undefined
}

/**
 * Finds a frame with the message by binary search, since a session's sequences increase along the log. Returns
 * undefined if a probed range has no frame of the session, or if frames were resent. A full scan is needed then.
 */
async function bisect(
  bodies: BodyReader,
  { session, sequence, from, to }: Required<MessageSearch>,
): Promise<SentFrame | undefined> {
  let [low, high] = [from, to]
  while (low <= high) {
    const entries = await bodies.read(Math.floor((low + high) / 2))
    const frames = entries.flatMap((entry) => framesOf(entry, session))
    const found = frames.find((sent) => has(sent, sequence))
    if (found !== undefined || frames.length === 0) return found
    if (sequence < frames[0]!.first) high = Math.floor((low + high) / 2) - 1
    else low = entries.at(-1)!.index + 1
  }
  return undefined
}

function has({ first, count }: SentFrame, sequence: number): boolean {
  return sequence >= first && sequence < first + count
}

/** Returns the frames in which the session has published. */
function framesOf(entry: Entry, session: number): SentFrame[] {
  const frames: SentFrame[] = []
  if (entry.type !== EntryType.command) return frames
  const view = viewOf(entry.data)
  for (const frame of StoredFrame.all(entry.data, view)) {
    const { at, number } = frame
    if (logHeader.kind(view, at) !== FrameKind.publish || logHeader.session(view, at) !== session) continue
    frames.push({ entry, frame: number, first: logHeader.sequence(view, at), count: frame.numbersEnd })
  }
  return frames
}

/** Runs a generator to its result, yielding to the event loop after each step. */
async function runInSlices<T>(work: Generator<undefined, T>, clock: Clock): Promise<T> {
  for (;;) {
    const step = work.next()
    if (step.done) return step.value
    await nextTurn(clock)
  }
}

async function withErrors(bodies: BodyReader, copies: readonly MessageCopy[]): Promise<FoundCopy[]> {
  const all: FoundCopy[] = []
  for (const copy of copies) all.push({ ...copy, deaths: await readDeaths(bodies, copy.deaths) })
  return all
}
