/**
 * Holds the SDK's long polls of streams. Readers with the same cursor share one wait, one read and one encoding of the
 * page. A reader that accepts pushes stays here after a page, and gets the next one without a further query.
 *
 * This serves only the common case: new messages that are in memory, for clients that keep up. Any other reader is
 * handed back to the ordinary query, which has the limits for slow clients, and reports errors.
 */
import type { Clock } from '../../../raft/index.ts'
import type { CursorPage } from '../../../wire/frames/partition-page.ts'
import { offsetsAfter, type StreamCursor } from '../../../wire/model/stream.ts'
import { inTurn } from '../../base/in-turn.ts'
import type { SendBudget } from '../../base/send-budget.ts'
import { WRITE_BYTES } from '../../base/write-scheduler.ts'
import type { Machine } from '../../machine/index.ts'
import type { ClientSession } from '../client-session.ts'
import { PageAnswer } from './page-answer.ts'
import { PAGE_BYTES_MAX } from './partition-reader.ts'
import type { StreamReads } from './stream-reads.ts'

/**
 * A reader asks again after this many answers, or once they have a full page's size. That bounds what a slow program has
 * to buffer, and what the node sends to a reader that has ended.
 */
export const ANSWERS_MAX = 64

export interface Poll {
  readonly session: ClientSession
  readonly id: number
  /** Throws if the session may no longer read the stream. Undefined if the query is not answered with a page. */
  readonly check: (() => void) | undefined
  /** Answers the query in the ordinary way. `unseen` is advanced past the messages that this reader skips. */
  readonly answerAlone: (unseen: StreamCursor) => void
}

interface Reader {
  readonly poll: Poll
  answers: number
  sentBytes: number
  wait: Wait | undefined
}

/** The readers that have asked for the same page. */
interface Wait {
  readonly key: string
  readonly readers: Set<Reader>
  /** Ends the wait early. Undefined once it is over. */
  end: (() => void) | undefined
}

export interface SharedPollsOptions {
  readonly clock: Pick<Clock, 'defer'>
  readonly machine: Pick<Machine, 'streams'>
  readonly streams: StreamReads
  readonly sendBudget: SendBudget
}

export class SharedPolls {
  readonly #options: SharedPollsOptions
  readonly #waits = new Map<string, Wait>()
  readonly #bySession = new WeakMap<ClientSession, Set<Reader>>()

  constructor(options: SharedPollsOptions) {
    this.#options = options
  }

  /** The session's scheduler for long polls must have admitted the poll. */
  add(name: string, cursor: StreamCursor, poll: Poll): void {
    const reader: Reader = { poll, answers: 0, sentBytes: 0, wait: undefined }
    this.#readersOf(poll.session).add(reader)
    this.#join(name, withoutPassedOffsets(cursor), [reader])
  }

  /** The readers of a session stop waiting when its socket closes, to free their memory. */
  #readersOf(session: ClientSession): Set<Reader> {
    return this.#bySession.getOrInsertComputed(session, () => {
      const readers = new Set<Reader>()
      session.socket.onClose(() => {
        for (const reader of readers) if (reader.wait?.readers.delete(reader)) endIfUnused(reader.wait)
      })
      return readers
    })
  }

  #join(name: string, cursor: StreamCursor, readers: readonly Reader[]): void {
    const { machine, streams } = this.#options
    const key = JSON.stringify([name, cursor])
    const isNew = !this.#waits.has(key)
    const wait = this.#waits.getOrInsertComputed(key, () => ({ key, readers: new Set(), end: undefined }))
    for (const reader of readers) {
      reader.wait = wait
      if (reader.poll.session.socket.open) wait.readers.add(reader)
    }
    if (!isNew) return
    const unfollow = cursor.ends === undefined ? streams.followers.begin(machine.streams.idOf(name) ?? 0) : undefined
    wait.end = streams.whenReadable(name, cursor, (unseen) => {
      wait.end = undefined
      unfollow?.()
      // The rest of this turn may bring further messages, and further readers.
      if (wait.readers.size > 0 && streams.isLive(name, unseen))
        return this.#options.clock.defer(() => void this.#serve(name, unseen, wait))
      this.#waits.delete(key)
      for (const reader of wait.readers) this.#handBack(reader, unseen)
    })
    endIfUnused(wait)
  }

  async #serve(name: string, cursor: StreamCursor, wait: Wait): Promise<void> {
    const { streams, sendBudget } = this.#options
    const { writes } = sendBudget
    const page = await inTurn(writes, () => {
      this.#waits.delete(wait.key)
      const isWanted = wait.readers.values().some(({ poll }) => poll.check !== undefined && !poll.session.isSlow)
      return isWanted && !sendBudget.isFull ? streams.read(name, cursor) : undefined
    }).catch(() => undefined)
    const steps = this.#answerAll(name, cursor, wait.readers, page)
    // The first reader needs no further turn, so a page is kept only for a crowd.
    const first = steps.next()
    if (first.done) return
    writes.spend(first.value)
    writes.run(steps)
  }

  /** Yields the work of each answer but the last. */
  *#answerAll(name: string, cursor: StreamCursor, readers: Set<Reader>, page?: CursorPage): Generator<number, void> {
    const { sendBudget } = this.#options
    const answer = page && new PageAnswer(page, readers.size > 1)
    const heldBytes = answer?.bytes ?? 0
    // After a page without messages, the reader asks again, which shows that it has not ended.
    const mayContinue = cursor.acceptsPushes === true && heldBytes > 0
    const staying: Reader[] = []
    sendBudget.add(heldBytes)
    for (const reader of readers) {
      readers.delete(reader)
      if (answer === undefined || !maySend(reader.poll)) this.#handBack(reader, cursor)
      else if (this.#send(reader, answer, mayContinue)) staying.push(reader)
      if (readers.size > 0) yield WRITE_BYTES + heldBytes
    }
    sendBudget.add(-heldBytes)
    if (staying.length > 0) this.#join(name, withoutPassedOffsets({ ...cursor, offsets: offsetsAfter(page!) }), staying)
  }

  /** Returns whether the reader stays for the next page. */
  #send(reader: Reader, answer: PageAnswer, mayContinue: boolean): boolean {
    const { session, id } = reader.poll
    reader.sentBytes += answer.bytes
    const pushesNext = mayContinue && ++reader.answers < ANSWERS_MAX && reader.sentBytes < PAGE_BYTES_MAX
    session.sendParts(answer.encode(id, pushesNext))
    if (pushesNext) return true
    this.#bySession.get(session)!.delete(reader)
    session.longPollScheduler.release()
    return false
  }

  #handBack(reader: Reader, unseen: StreamCursor): void {
    this.#bySession.get(reader.poll.session)!.delete(reader)
    reader.poll.answerAlone(unseen)
  }
}

function endIfUnused(wait: Wait): void {
  if (wait.readers.size === 0) wait.end?.()
}

function maySend({ session, check }: Poll): boolean {
  if (check === undefined || session.isSlow) return false
  try {
    check()
    return true
  } catch {
    return false
  }
}

/** Drops the offsets that no longer matter. They depend on when a reader began, and would keep readers from sharing. */
function withoutPassedOffsets({ snapshotAt, deletionsFrom, ...cursor }: StreamCursor): StreamCursor {
  const isAhead = (ends?: readonly number[]): ends is number[] =>
    ends?.some((end, partition) => end > (cursor.offsets[partition] ?? 0)) === true
  return { ...cursor, ...(isAhead(snapshotAt) && { snapshotAt }), ...(isAhead(deletionsFrom) && { deletionsFrom }) }
}
