/**
 * Follows some messages through the journal's events, from their publishes to the present. The node applies entries
 * meanwhile, so the tracer can go on from where it has stopped.
 */
import type { Machine } from '../machine/index.ts'
import type { Block } from './blocks.ts'
import * as Format from './format.ts'
import { History } from './history.ts'
import type { Reader } from './reader.ts'
import type { Match } from './search.ts'
import type { Sight } from './sight.ts'
import type { LogPosition, Stay } from './stay.ts'

/** Keeps an answer within a few MiB, so that it fits into a frame. */
const ROOM = { copies: 1_000, attempts: 2_000 }

interface Traced extends LogPosition {
  readonly history: History
}

export class Tracer {
  readonly #reader: Reader
  readonly #sight: Sight
  readonly #histories: History[]
  readonly #byIndex = new Map<number, Traced[]>()
  /** Has a 1 for the low bits of each index in `#byIndex`, which rules out most events without a look into the map. */
  readonly #mayMatch = new Uint8Array(2 ** 14)
  #lowest = Number.POSITIVE_INFINITY
  #highest = 0
  /** The block that is being read, and the offset of its next event. */
  #block: Block | undefined
  #at = 0
  /** The last entry whose events are all read. */
  #readTo: number | undefined

  constructor(reader: Reader, sight: Sight, matches: readonly Match[]) {
    const room = { ...ROOM }
    this.#reader = reader
    this.#sight = sight
    this.#histories = matches.map((match) => new History(match, sight, room))
    for (const history of this.#histories) this.#follow(history, history.match)
  }

  /** Returns the histories of the messages that the asker may see. */
  async run(machine: Machine): Promise<History[]> {
    if (this.#histories.length === 0) return []
    await this.#catchUp()
    for (const history of this.#histories) {
      for (const stays of history.stays.values()) {
        if (this.#reader.mustPause) await this.#reader.pause()
        this.#askQueue(machine, stays)
      }
    }
    // A message that a queue no longer had may have left after the events were read.
    await this.#catchUp()
    for (const { openStays } of this.#histories)
      for (const stay of openStays) if (stay.isQueued === false) stay.vanish()
    return this.#histories.filter(({ isShown }) => isShown)
  }

  #follow(history: History, { index, position }: LogPosition): void {
    this.#byIndex.getOrInsert(index, []).push({ index, position, history })
    this.#mayMatch[index & (this.#mayMatch.length - 1)] = 1
    this.#lowest = Math.min(this.#lowest, index)
    this.#highest = Math.max(this.#highest, index)
  }

  /** Reads the events of all entries that are applied by now, and maybe more. */
  async #catchUp(): Promise<void> {
    const blocks = this.#reader.blocks()
    const current = this.#block
    if (current !== undefined) await this.#read(current)
    for (const block of blocks) {
      const { after, to } = block.span
      if (current === undefined ? to < this.#lowest : after <= current.span.after) continue
      if (this.#readTo !== undefined && this.#readTo !== after)
        for (const { openStays } of this.#histories) for (const stay of openStays) stay.missed()
      this.#block = block
      this.#at = 0
      this.#readTo = after
      await this.#read(block)
    }
  }

  async #read(block: Block): Promise<void> {
    const { to, oldest } = block.span
    const events = oldest > this.#highest ? undefined : await this.#reader.events(block)
    if (events === undefined && oldest <= this.#highest) return
    while (events !== undefined && this.#at < events.words.length) {
      this.#readSome(events, block.span.fromMs)
      if (this.#reader.mustPause) await this.#reader.pause()
    }
    this.#readTo = to
  }

  /** Reads up to the next event that may concern a message. */
  #readSome(events: Format.Events, fromMs: number): void {
    const { words } = events
    const mayMatch = this.#mayMatch
    for (let at = this.#at; at < words.length; at += Format.EVENT_WORDS) {
      const type = words[at]! & Format.TYPE_MASK
      const namesNoPosition = type === Format.CLEARED || type === Format.RELOGGED
      if (!namesNoPosition && mayMatch[words[at + Format.INDEX]! & (mayMatch.length - 1)] === 0) continue
      const atMs = fromMs + words[at + Format.TIME]!
      if (type === Format.CLEARED) this.#cleared(events, at, atMs)
      else if (type === Format.RELOGGED) this.#relogged(events, at)
      else this.#named(events, at, atMs)
      this.#at = at + Format.EVENT_WORDS
      return
    }
    this.#at = words.length
  }

  #named(events: Format.Events, at: number, atMs: number): void {
    const { words } = events
    const first = words[at + Format.POSITION]! >>> 0
    const count = words[at + Format.COUNT]! & Format.COUNT_MASK
    const step = (words[at + Format.COUNT]! >>> Format.COUNT_BITS) + 1
    for (const traced of this.#byIndex.get(Format.longAt(words, at + Format.INDEX)) ?? []) {
      const i = (traced.position - first) / step
      if (i >= 0 && i < count && Number.isInteger(i)) traced.history.add(traced, events, at, atMs)
    }
  }

  #relogged({ words, table }: Format.Events, at: number): void {
    const first = Format.longAt(words, at + Format.SEQUENCE)
    for (const history of this.#histories) {
      const i = history.match.sequence - first
      if (!history.isPublished || i < 0 || i >= words[at + Format.COUNT]!) continue
      if ((table()[words[at + Format.WHO]!] as Format.ClientRow)[0] !== history.match.session) continue
      const position = (words[at + Format.POSITION]! >>> 0) + i
      this.#follow(history, { index: Format.longAt(words, at + Format.INDEX), position })
    }
  }

  #cleared({ words, table }: Format.Events, at: number, atMs: number): void {
    const { id } = table()[words[at + Format.WHERE]!] as Format.QueueRow
    const who = table()[words[at + Format.WHO]!] as Format.ClientRow | null
    const purge = { atMs, by: who ? this.#sight.client(who) : undefined, bits: words[at]! >> Format.DETAIL_SHIFT }
    for (const { stays } of this.#histories) for (const stay of stays.get(id) ?? []) if (stay.isOpen) stay.purged(purge)
  }

  /** Notes which of a message's stays in one queue are still there. If there are fewer, the surest and newest are. */
  #askQueue(machine: Machine, stays: readonly Stay[]): void {
    const open = stays.filter(({ isOpen }) => isOpen).reverse()
    open.sort((a, b) => Number(a.isDoubtful) - Number(b.isDoubtful))
    for (const [at, alike] of Map.groupBy(open, (stay) => stay.at)) {
      const { queue, id } = alike[0]!.queue
      const copies = machine.queues.copiesIn(queue, id, at.index, at.position)
      for (const stay of alike) {
        const found = copies.findIndex(({ origin }) => origin === stay.queue.origin?.queue)
        stay.isQueued = found >= 0
        if (found < 0) continue
        const { state, holder, sinceMs, attempt, untilMs } = copies.splice(found, 1)[0]!
        const client = holder && this.#sight.client([holder.id, holder.name, holder.user, holder.protocol])
        Object.assign(stay.copy, { state }, client && { holder: client }, sinceMs && { heldSinceMs: sinceMs })
        if (attempt !== undefined) stay.copy.heldAttempt = attempt
        if (state === 'delayed' && untilMs !== undefined) stay.copy.untilMs = untilMs
      }
    }
  }
}
