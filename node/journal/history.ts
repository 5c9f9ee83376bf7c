/** Folds the events of one message into its copies. It keeps only those that the asker may see. */
import { Protocol } from '../../wire/model/protocol-defaults.ts'
import type { Attempt, Copy, FoundMessage } from './findings.ts'
import * as Format from './format.ts'
import type { Match } from './search.ts'
import type { Sight } from './sight.ts'
import { type LogPosition, Stay } from './stay.ts'

/** What an answer may hold beyond the first few of each message and copy. */
export interface Room {
  copies: number
  attempts: number
}

const COPIES_ALWAYS = 10
const ATTEMPTS_MAX = 100

const attemptOutcomes: Record<Exclude<(typeof Format.deliveryEnds)[number], 'unhandled'>, Attempt['outcome']> = {
  acked: 'acknowledged',
  rejected: 'rejected',
  dropped: 'removed',
  deleted: 'removed',
  failed: 'failed',
  released: 'released',
  expired: 'timedOut',
  returned: 'returned',
}

/** `isByClient` is false where the frame's sender has only happened to trigger the end. */
const ends: Record<(typeof Format.departures)[number], Pick<Copy, 'end' | 'reason'> & { isByClient: boolean }> = {
  completed: { end: 'acknowledged', isByClient: true },
  removed: { end: 'removed', isByClient: true },
  cancelled: { end: 'removed', isByClient: false },
  rejected: { end: 'dead', reason: 'rejected', isByClient: true },
  failed: { end: 'dead', reason: 'failed', isByClient: false },
  length: { end: 'dead', reason: 'length', isByClient: false },
  expired: { end: 'expired', isByClient: false },
  moved: { end: 'moved', isByClient: true },
  purged: { end: 'purged', isByClient: true },
}

export class History {
  readonly match: Match
  readonly message: FoundMessage
  /** The stays that may still be open, by the id of their queue. */
  readonly stays = new Map<number, Stay[]>()
  /** Whether the event of the publish was read. */
  isPublished = false
  readonly #sight: Sight
  readonly #room: Room

  constructor(match: Match, sight: Sight, room: Room) {
    const { session, sequence, matchedBy, topic, timestampMs } = match
    const publisher = sight.client(match.publisher)
    this.match = match
    this.message = { session, sequence, matchedBy, topic, timestampMs, publisher, streams: [], copies: [] }
    this.#sight = sight
    this.#room = room
  }

  get isShown(): boolean {
    return this.isPublished && (this.match.isShown || this.message.copies.length + this.message.streams.length > 0)
  }

  get openStays(): Stay[] {
    return [...this.stays.values()].flat().filter(({ isOpen }) => isOpen)
  }

  /** Adds the event at the offset `at`, which is about the message at this position in the log. */
  add(position: LogPosition, { words, table }: Format.Events, at: number, atMs: number): void {
    const head = words[at]!
    const type = head & Format.TYPE_MASK
    this.isPublished ||= type === Format.PUBLISHED
    if (type === Format.PUBLISHED || type === Format.ARRIVED) {
      for (const row of Format.recipientsAt(table(), words[at + Format.WHERE]!)) this.#arrive(row, position, atMs)
      return
    }
    const queue = table()[words[at + Format.WHERE]!] as Format.QueueRow
    if (!this.#sight.sees(queue)) return
    const clientAt = (word: number) =>
      words[at + word] === 0 ? undefined : this.#sight.client(table()[words[at + word]!] as Format.ClientRow)
    const outcome = (head >> Format.DETAIL_SHIFT) & Format.OUTCOME_MASK
    const startedMs = type === Format.LEFT ? atMs : atMs - words[at + Format.TOOK_MS]!
    // Every open stay has begun before a departure, even if the wall clock was set back in between.
    const begunByMs = type === Format.LEFT ? Number.POSITIVE_INFINITY : startedMs
    const stay = this.#stayOf(queue, position, begunByMs) ?? this.#begin(queue, position, startedMs)
    if (stay === undefined) return
    stay.seen()
    const who = clientAt(Format.WHO)
    const attempt = {
      ...(who && { consumer: who }),
      startedMs: Math.max(startedMs, stay.copy.arrivedMs),
      endedMs: atMs,
    }
    if (type === Format.LEFT) {
      const { end, reason, isByClient } = ends[Format.departures[outcome]!]
      // A pop of Redis delivers and acknowledges in one step.
      if (end === 'acknowledged' && who?.protocol === Protocol.redis)
        this.#addAttempt(stay, { attempt: (stay.copy.attempts.at(-1)?.attempt ?? 0) + 1, ...attempt, outcome: end })
      return stay.close(end, atMs, isByClient ? who : undefined, reason)
    }
    const how = Format.deliveryEnds[outcome]!
    if (how === 'unhandled') return
    const endsStay = how === 'acked' || how === 'dropped' || how === 'deleted'
    const error =
      endsStay || !this.#sight.seesErrors(queue) ? null : (table()[words[at + Format.DETAIL]!] as string | null)
    const number = head >>> Format.ATTEMPT_SHIFT
    this.#addAttempt(stay, { attempt: number, ...attempt, outcome: attemptOutcomes[how], ...(error && { error }) })
    if (how === 'deleted') stay.close('purged', atMs, clientAt(Format.DETAIL), 'deleted')
    else if (endsStay) stay.close(how === 'acked' ? 'acknowledged' : 'removed', atMs, clientAt(Format.DETAIL))
  }

  #arrive(row: Format.QueueRow | Format.StreamRow, position: LogPosition, atMs: number): void {
    const { streams } = this.message
    if (!this.#sight.sees(row)) return
    if (row.queue !== undefined) this.#begin(row, position, atMs)
    else if (!streams.includes(row.stream) && this.#hasRoom(streams.length)) streams.push(row.stream)
  }

  #begin(queue: Format.QueueRow, position: LogPosition, atMs: number): Stay | undefined {
    if (!this.#hasRoom(this.message.copies.length)) return undefined
    const stay = new Stay(queue, position, atMs)
    this.stays.set(queue.id, [...(this.stays.get(queue.id) ?? []).filter(({ isOpen }) => isOpen), stay])
    this.message.copies.push(stay.copy)
    return stay
  }

  #hasRoom(count: number): boolean {
    if (count < COPIES_ALWAYS || this.#room.copies-- > 0) return true
    this.message.isPartial = true
    return false
  }

  /**
   * A queue may have a message twice, as after a seek of its group. An event then goes to the oldest stay that had begun
   * by `startedMs` and cannot have ended unseen.
   */
  #stayOf({ id, origin }: Format.QueueRow, position: LogPosition, startedMs: number): Stay | undefined {
    const stays = (this.stays.get(id) ?? []).filter(
      ({ isOpen, at, queue }) => isOpen && at === position && queue.origin?.queue === origin?.queue,
    )
    // The start is computed from the machine's time, which differs from the wall clock by its rounding.
    const begun = stays.filter(({ copy }) => copy.arrivedMs <= startedMs + 1)
    return begun.find(({ isDoubtful }) => !isDoubtful) ?? begun.at(-1) ?? stays[0]
  }

  #addAttempt({ copy: { attempts } }: Stay, attempt: Attempt): void {
    if (attempts.length > 0 && (attempts.length === ATTEMPTS_MAX || this.#room.attempts-- <= 0)) {
      attempts.shift()
      this.message.isPartial = true
    }
    attempts.push(attempt)
  }
}
