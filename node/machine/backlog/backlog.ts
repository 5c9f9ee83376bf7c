/**
 * The messages of one queue that no consumer holds. New messages join at the end, and messages leave from the front. A
 * message that is given back returns to its old place, at once or when its delay is over. Queues use their messages
 * only through this class, so a new kind of list is added here.
 *
 * Messages with a higher priority come first. Among those with the same priority, each key has its turn, and the messages
 * without a key have one turn together. Most queues have neither keys nor priorities, and just one list.
 *
 * All methods work on runs of messages that follow each other, so a frame costs about as much as a single message.
 *
 * delivery/dispatch.ts decides who gets a message, and delivery/end-delivery.ts what a settle does.
 */

import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { defaults } from '../../../wire/limits.ts'
import type { PerKeyRule } from '../../../wire/model/queue-settings.ts'
import type { RateLimiter } from '../base/rate-limiter.ts'
import type { DeadLetterLines } from './dead-letter-lists.ts'
import type { KeyGroup } from './key-group.ts'
import { type CapturedKeyed, hasKey, KeyedMessages } from './keyed-messages.ts'
import { expiresMs, type History, isSuspect, MOMENT_MS } from './message-metadata.ts'
import { byOrder, type MessageRun } from './order-key.ts'
import { Rank } from './priority-level.ts'
import { RankOrder } from './priority-level-order.ts'
import type { CapturedLine } from './ready-list.ts'
import { SortedMessages } from './sorted-messages.ts'

/** A copy of a backlog, made by `capture`. An undefined list has no messages. The lists can be read only once. */
export interface CapturedBacklog {
  /** The line of ordinary messages, then the others. */
  readonly lines: readonly CapturedLine[]
  readonly keyed: CapturedKeyed | undefined
  /** Messages that must be handed out alone. */
  readonly suspects: readonly SortedMessages[]
  readonly delayed: SortedMessages | undefined
  /** Messages that were published with a delay and have not joined. */
  readonly coming: SortedMessages | undefined
  /** Messages that were published for a time of the wall clock and have not joined. */
  readonly scheduled: SortedMessages | undefined
}

/** A queue's TTL counts from when a message joined, or from `sinceMs` if that is later. */
export interface QueueTtl {
  readonly ttlMs: number
  /** The machine time since which the queue has had a TTL without a break. */
  readonly sinceMs: number
}

export class Backlog {
  /** Messages without a key and with the usual priority. */
  readonly #usual = new Rank(defaults.priority)
  /** Messages without a key, by priority. The highest comes first. */
  readonly #ranks: Rank[] = [this.#usual]
  /** The same ranks, with their priorities as indexes. Empty while there is only the usual one. */
  readonly #byPriority: Rank[] = []
  /** Number of messages in all ranks but the usual one. */
  #inOtherRanks = 0
  /** Undefined until somebody asks for the oldest message or the next expiry among several ranks. */
  #rankOrder: RankOrder | undefined
  /** The TTL of the queue, as far as it is not part of the messages' own. Undefined: there is none. */
  #ttl: QueueTtl | undefined
  /** Undefined if no message ever had a key. */
  #keyed: KeyedMessages | undefined
  #rule: PerKeyRule = {}
  #waitingBytes = 0
  /** The last turn that was given. 0 while all messages are in one rank, and so need no turns. */
  #turns = 0
  /** Messages that must be handed out alone, since holders have died with them. */
  readonly #suspects = new Rank(defaults.priority)
  /** Messages that came back with a delay. The delay is not over, or the machine has not yet got to this message. */
  readonly #delayed = new SortedMessages()
  /** Messages that were published with a delay. They join the end of the queue when it is over. */
  readonly #coming = new SortedMessages()
  #unrouted = 0
  /** Messages that were published for a time of the wall clock. Undefined if the queue never had one, as most queues. */
  #scheduled: SortedMessages | undefined

  get length(): number {
    return this.ready + this.#suspects.length + this.delayed
  }

  /** Number of messages that wait for a consumer, or for others with the same key. */
  get ready(): number {
    if (this.#turns === 0) return this.#usual.length
    return this.#usual.length + this.#inOtherRanks + (this.#keyed?.length ?? 0)
  }

  /** Whether a consumer may get a message now, beside others. */
  get hasNext(): boolean {
    if (this.#usual.length > 0) return true
    return this.#turns > 0 && (this.#inOtherRanks > 0 || this.#keyed?.next !== undefined)
  }

  /** The rank with the highest priority that has messages. */
  get #firstRank(): Rank | undefined {
    if (this.#inOtherRanks === 0) return this.#usual.length > 0 ? this.#usual : undefined
    for (const rank of this.#ranks) if (rank.length > 0) return rank
    return undefined
  }

  /** Number of messages that count for `maxLength`. */
  get waiting(): number {
    return this.ready
  }

  /** The bytes of these messages, as far as their sizes are known. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }

  /** Number of messages that a consumer may get now, and that must be alone with it. */
  get suspects(): number {
    return this.#suspects.length
  }

  get delayed(): number {
    return this.#delayed.length + this.#coming.length + (this.#scheduled?.length ?? 0)
  }

  /** Machine time at which the first message that was given back is due, or infinity if there is none. */
  get returnsMs(): number {
    return this.#delayed.length === 0 ? Number.POSITIVE_INFINITY : this.#delayed.dueMs
  }

  /** Machine time at which the first delayed message is due, or infinity if there is none. */
  get dueMs(): number {
    return this.#coming.length === 0 ? this.returnsMs : Math.min(this.returnsMs, this.#coming.dueMs)
  }

  /** Wall-clock time at which the first scheduled message joins, or infinity if there is none. */
  get scheduledMs(): number {
    return this.#scheduled === undefined || this.#scheduled.length === 0
      ? Number.POSITIVE_INFINITY
      : this.#scheduled.dueMs
  }

  /** Machine time at which messages expire next, or infinity if none does. */
  get expiresMs(): number {
    return this.#ttl === undefined ? this.#ownExpiresMs : Math.min(this.#ownExpiresMs, this.#oldestExpiresMs)
  }

  /** The same by the TTLs of the messages alone. */
  get #ownExpiresMs(): number {
    return this.#turns === 0 && this.#suspects.length === 0 ? this.#usual.expiresMs : this.#expiresFirst().expiresMs
  }

  /** The same by the TTL of the queue alone. It is equal for all messages, so the oldest one expires first. */
  get #oldestExpiresMs(): number {
    const first = this.#isSuspectOldest ? this.firstSuspect : this.oldest
    return first === undefined ? Number.POSITIVE_INFINITY : this.#queueExpiresMs(first.history)
  }

  get #isSuspectOldest(): boolean {
    const { firstSuspect } = this
    if (firstSuspect === undefined) return false
    const { oldest } = this
    return oldest === undefined || byOrder(firstSuspect, oldest) < 0
  }

  /** Machine time at which a message that has joined expires, by its own TTL or by that of the queue. */
  expiresMsOf(history: History | undefined): number {
    return Math.min(expiresMs(history), this.#queueExpiresMs(history))
  }

  #queueExpiresMs(history: History | undefined): number {
    if (this.#ttl === undefined) return Number.POSITIVE_INFINITY
    return Math.max(history?.joinedMs ?? 0, this.#ttl.sinceMs) + (this.#ttl.ttlMs || MOMENT_MS)
  }

  /** From now on this TTL applies to all messages, also to those that are there already. */
  setTtl(ttl: QueueTtl | undefined): void {
    this.#ttl = ttl
  }

  /** Machine time at which `look` has something to do, or infinity. */
  get lookMs(): number {
    return this.#keyed?.lookMs ?? Number.POSITIVE_INFINITY
  }

  /** The message that `takeOldest` takes first. Undefined if none is ready. */
  get oldest(): MessageRun | undefined {
    const source = this.#oldestIn(this.#keyed?.oldest)
    return source instanceof Rank ? source.first : source?.head
  }

  /** The message that `takeMovable` takes first. Undefined if there is none. */
  get oldestMovable(): MessageRun | undefined {
    const source = this.#oldestIn(this.#keyed?.oldestIdle)
    return source instanceof Rank ? source.first : source?.head
  }

  /** Number of dead letters among the coming messages. They wait for their routing (delivery/dead-letters.ts). */
  get unrouted(): number {
    return this.#unrouted
  }

  /** The message that `takeSuspect` takes. Undefined if there is none. */
  get firstSuspect(): MessageRun | undefined {
    return this.#suspects.first
  }

  /** The dead letters, apart by where they came from. Undefined if there are none. */
  get deadLetters(): DeadLetterLines | undefined {
    return this.#usual.deadLetters
  }

  /**
   * Adds messages behind all others. Unless they are published into this queue right now, their order key comes from
   * `Step.join`.
   */
  append(run: MessageRun): void {
    this.#weigh(run, 1)
    if (hasKey(run.history)) {
      this.#keys().append(run, ++this.#turns)
      return
    }
    const rank = this.#rankOf(run)
    if (this.#turns > 0 && rank.length === 0) rank.turn = ++this.#turns
    rank.append(run)
    if (this.#turns > 0) this.#count(rank, run, 1)
  }

  /** Keeps messages that were published with a delay until they join. */
  postpone(run: MessageRun, dueMs: number): void {
    this.#coming.push(dueMs, run)
    if (run.history?.isDead) this.#unrouted += run.count
  }

  /** Keeps messages that were published for a time of the wall clock until they join. */
  schedule(run: MessageRun, atMs: number): void {
    this.#scheduled ??= new SortedMessages()
    this.#scheduled.push(atMs, run)
  }

  /** Takes the first scheduled messages, at most `most`. There must be one. */
  takeScheduled(most: number): MessageRun {
    return takeJoining(this.#scheduled!, most)
  }

  /**
   * Puts messages that were delivered back in their places: now, or at `dueMs` if that is not 0. `isUndone`: they were
   * handed out in vain, so their keys come next.
   */
  giveBack(run: MessageRun, dueMs = 0, isUndone = false): void {
    // Their key stays busy until these messages are back.
    if (dueMs !== 0) this.#delayed.push(dueMs, run)
    else if (isSuspect(run.history)) this.#suspects.giveBack(run)
    else {
      this.#weigh(run, 1)
      if (hasKey(run.history)) {
        this.#keyed!.giveBack(run)
        this.#keyed!.release(run.history!, run.count, isUndone)
      } else {
        const rank = this.#rankOf(run)
        rank.giveBack(run)
        this.#count(rank, run, 1)
      }
    }
  }

  /** Messages with this history that were taken have left the queue. */
  release(history: History | undefined, count: number): void {
    if (hasKey(history)) this.#keyed!.release(history!, count)
  }

  /** Whether `release` must be called for each message. */
  get hasKeys(): boolean {
    return this.#keyed !== undefined
  }

  /** Takes a message that was given back and is due. There must be one. */
  takeReturned(): MessageRun {
    return this.#delayed.take()
  }

  /** Takes messages that are due to join, at most `most`. Undefined if there are none. */
  takeComing(nowMs: number, most: number): MessageRun | undefined {
    if (this.#coming.length === 0 || this.#coming.dueMs > nowMs) return undefined
    const run = takeJoining(this.#coming, most)
    if (run.history?.isDead) this.#unrouted -= run.count
    return run
  }

  /** Takes the next message, and those that follow it directly, at most `most` in all. `hasNext` must be true. */
  take(most: number, nowMs: number): MessageRun {
    return this.#weigh(this.#takeNext(most, nowMs), -1)
  }

  /** Takes the message that has waited for longest, and those that follow it directly, at most `most`. There must be one. */
  takeOldest(most: number): MessageRun {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldest)!, most)
  }

  /** The same, but for the messages of keys that are busy: in another queue they would overtake the one that is away. */
  takeMovable(most: number): MessageRun {
    return this.#takeFrom(this.#oldestIn(this.#keyed?.oldestIdle)!, most)
  }

  #takeFrom(source: Rank | KeyGroup, most: number): MessageRun {
    const run = source instanceof Rank ? this.#count(source, source.take(most), -1) : this.#keyed!.drop(source, most)
    return this.#weigh(run, -1)
  }

  /** Takes the oldest dead letter from this queue, and those that follow it directly, at most `most`. There must be one. */
  takeDeadLetters(origin: string, reason: DeathReason | undefined, most: number): MessageRun {
    return this.#weigh(this.#count(this.#usual, this.deadLetters!.takeOf(origin, reason, most), -1), -1)
  }

  /** Returns where the message is that has waited for longest: among those without a key, or with this one. */
  #oldestIn(group: KeyGroup | undefined): Rank | KeyGroup | undefined {
    const rank = this.#ranks.length === 1 ? this.#firstRank : this.#sortedRanks.oldest
    return group !== undefined && (rank === undefined || byOrder(group.head, rank.first!) < 0) ? group : rank
  }

  #takeNext(most: number, nowMs: number): MessageRun {
    if (this.#turns === 0) return this.#usual.take(most)
    const group = this.#keyed?.next
    const rank = this.#firstRank
    const difference = group === undefined ? -1 : rank === undefined ? 1 : group.priority - rank.priority
    const isOfKey = difference > 0 || (difference === 0 && group!.turn <= rank!.turn)
    this.#turns++
    if (isOfKey) return this.#keyed!.take(group!, this.#turns, nowMs)
    rank!.turn = this.#turns
    return this.#count(rank!, rank!.take(difference === 0 ? 1 : most), -1)
  }

  /** Takes messages that expire next. There must be some. */
  takeExpiring(most: number): MessageRun {
    if (this.#ttl !== undefined && this.#oldestExpiresMs <= this.#ownExpiresMs) {
      return this.#isSuspectOldest ? this.#released(this.takeSuspect()) : this.takeOldest(most)
    }
    const source = this.#expiresFirst()
    const run = source.takeExpiring(most)
    if (source === this.#suspects) return this.#released(run)
    return this.#weigh(source instanceof Rank ? this.#count(source, run, -1) : run, -1)
  }

  #released(run: MessageRun): MessageRun {
    this.release(run.history, run.count)
    return run
  }

  /** Takes one message that must be handed out alone. There must be one. */
  takeSuspect(): MessageRun {
    return this.#suspects.take(1)
  }

  /** Looks at keys that are held to a rate and whose time has come, at most `most`. Returns their number. */
  look(nowMs: number, most: number): number {
    return this.#keyed?.look(nowMs, most) ?? 0
  }

  /** From now on this rule applies to all keys. Without a time nobody looks whether keys must rest now. */
  setRule(rule: PerKeyRule, nowMs?: number): void {
    this.#rule = rule
    this.#keyed?.setRule(rule, nowMs)
  }

  /** What `clear` and `setRule` look at one by one: keys, and messages that keep their keys busy. */
  get keyRows(): number {
    const keys = this.#keyed?.size ?? 0
    return keys === 0 ? 0 : keys + this.#suspects.length + this.#delayed.length
  }

  /** Dead letters that wait for their routing stay, since they are on their way to other queues. */
  clear(): void {
    for (const rank of this.#ranks) rank.clear()
    this.#inOtherRanks = 0
    this.#rankOrder = undefined
    if (this.keyRows > 0) {
      while (this.#suspects.length > 0) this.release(this.#suspects.take(1).history, 1)
      for (const { run } of this.#delayed.rows()) this.release(run.history, run.count)
    }
    this.#suspects.clear()
    this.#delayed.clear()
    const unrouted = this.#unrouted === 0 ? [] : [...this.#coming.rows()].filter(({ run }) => run.history?.isDead)
    this.#coming.clear()
    for (const { dueMs, run } of unrouted) this.#coming.push(dueMs, run)
    this.#keyed = this.#keyed?.cleared()
    this.#scheduled = undefined
    this.#waitingBytes = 0
  }

  /**
   * Returns the messages that are in the backlog now. The copy can be read later, whatever happens to the backlog. A
   * long backlog takes no more time than a short one.
   */
  capture(): CapturedBacklog {
    return {
      lines: [this.#usual, ...this.#ranks.filter((rank) => rank !== this.#usual)].flatMap((rank) => rank.capture()),
      keyed: this.#keyed?.capture(),
      // All of them were delivered before.
      suspects: this.#suspects.capture().flatMap(({ returned }) => returned ?? []),
      delayed: this.#delayed.capture(),
      coming: this.#coming.capture(),
      scheduled: this.#scheduled?.capture(),
    }
  }

  /** Messages with a key that wait. The `most` that have waited for longest are among them. */
  longestKeyed(most: number): readonly MessageRun[] {
    return this.#keyed?.longestWaiting(most) ?? []
  }

  /** The last turn that was given, and the messages without a key by priority. */
  get turns(): { readonly last: number; readonly ranks: readonly Rank[] } {
    return { last: this.#turns, ranks: this.#turns === 0 ? [] : this.#ranks }
  }

  /** The keys in use, in the order in which they were first used. */
  get keys(): Iterable<KeyGroup> {
    return this.#keyed?.keys ?? []
  }

  /** Takes over a key from a checkpoint. Its messages follow. */
  restoreKey(key: string, turn: number, pace: RateLimiter | undefined): void {
    this.#keys().addKey(key, turn, pace)
  }

  /** Takes over messages with keys from a checkpoint, in their order. */
  restoreKeyed(run: MessageRun): void {
    this.#weigh(run, 1)
    this.#keys().restore(run)
  }

  /** Takes over the turn of a rank from a checkpoint, when all messages are there. */
  restoreTurn(priority: number, turn: number, last: number): void {
    this.#rankOfPriority(priority).turn = turn
    this.#turns = last
  }

  /** Messages from a checkpoint are not in their key's list, but count for the key. */
  hold(run: MessageRun): void {
    if (hasKey(run.history)) this.#keys().hold(run)
  }

  /** Counts the bytes of messages that begin to wait, or no longer wait. */
  #weigh(run: MessageRun, change: 1 | -1): MessageRun {
    if (run.history !== undefined) this.#waitingBytes += change * run.count * run.history.bytes
    return run
  }

  /** Counts messages that have joined or left the rank. */
  #count(rank: Rank, run: MessageRun, change: 1 | -1): MessageRun {
    if (rank !== this.#usual) this.#inOtherRanks += change * run.count
    this.#rankOrder?.changed(rank)
    return run
  }

  get #sortedRanks(): RankOrder {
    this.#rankOrder ??= new RankOrder(this.#ranks)
    return this.#rankOrder
  }

  #keys(): KeyedMessages {
    if (this.#keyed === undefined) {
      this.#keyed = new KeyedMessages()
      this.#keyed.setRule(this.#rule)
    }
    return this.#keyed
  }

  #rankOf({ history }: MessageRun): Rank {
    // Dead letters are handed out by age alone.
    if (history === undefined || history.isDead || history.priority === defaults.priority) return this.#usual
    return this.#rankOfPriority(history.priority)
  }

  #rankOfPriority(priority: number): Rank {
    const known = priority === defaults.priority ? this.#usual : this.#byPriority[priority]
    if (known !== undefined) return known
    const rank = new Rank(priority)
    this.#byPriority[priority] = rank
    this.#ranks.push(rank)
    this.#ranks.sort((a, b) => b.priority - a.priority)
    this.#turns ||= 1
    return rank
  }

  #expiresFirst(): Rank | KeyedMessages {
    const rank = (this.#ranks.length === 1 ? undefined : this.#sortedRanks.expiresFirst) ?? this.#usual
    const first = this.#keyed !== undefined && this.#keyed.expiresMs < rank.expiresMs ? this.#keyed : rank
    return this.#suspects.expiresMs < first.expiresMs ? this.#suspects : first
  }
}

/**
 * Each run with a key uses a turn when it joins, and each run of dead letters is routed once. A checkpoint splits runs, so
 * such messages join one by one. Then all nodes count the same turns and the same work.
 */
function takeJoining(messages: SortedMessages, most: number): MessageRun {
  const { history } = messages.first!
  return messages.take(hasKey(history) || history?.isDead ? 1 : most)
}
