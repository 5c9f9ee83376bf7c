/**
 * Compares the contents before and after each entry with what its commands have asked for:
 *
 * 1. A confirmed message is in a queue or a stream.
 * 2. Only what somebody chose deletes data.
 * 3. One protocol's deletions spare what it never used.
 */
import { DEAD_LETTERS, isDelayQueue, VALUE_STORE } from '../../../wire/model/names.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { type Claim, claimsOf, type Entry, REDIS_KEY } from './commands.ts'
import type { Contents, Held, QueueContents, StreamContents } from './contents.ts'

const STORED = 'a confirmed message is in no queue or stream'
const CHOSEN = 'data is deleted, though nobody chose that'
const SPARED = 'a protocol has deleted what it never used'

type Holder = QueueContents | StreamContents
type Removal = Extract<Claim, { is: 'removed' | 'deleted' }>

/** For each queue and stream, by its id, the protocols that have used it. */
export type Uses = Map<number, Set<string>>

/** Throws if the entry breaks a rule. Adds to `uses`, and returns the names of the commands that took effect. */
export function checkEntry(entry: Entry, before: Contents, after: Contents, uses: Uses): string[] {
  const named = [...claimsOf(entry, before, after)]
  const check = new EntryCheck(
    named.flatMap(([, claims]) => claims),
    before,
    after,
    uses,
    entry,
  )
  const [violation] = check.violations()
  if (violation !== undefined)
    throw new Error(`${violation}, at entry ${entry.index}: ${JSON.stringify(entry.frames, withoutBytes)}`)
  return named.map(([name]) => name)
}

function withoutBytes(_: string, value: unknown): unknown {
  return value instanceof Uint8Array ? undefined : value
}

class EntryCheck {
  readonly #claims: readonly Claim[]
  readonly #before: Contents
  readonly #after: Contents
  readonly #uses: Uses
  readonly #entry: Entry

  constructor(claims: readonly Claim[], before: Contents, after: Contents, uses: Uses, entry: Entry) {
    this.#claims = claims
    this.#before = before
    this.#after = after
    this.#uses = uses
    this.#entry = entry
    for (const { id, name } of [before, after].flatMap(({ queues, streams }) => [...queues, ...streams])) {
      const by = this.#all('used', name).map(({ by }) => by)
      // A stream is a key only if Redis has created it. A blocked pop may create a list too.
      if (!uses.has(id) && entry.frames.some(({ transactions }) => transactions)) by.push(REDIS_KEY, Protocol.redis)
      uses.set(id, new Set([...(uses.get(id) ?? []), ...by]))
    }
  }

  *violations(): Iterable<string> {
    const [before, after] = [this.#before, this.#after]
    const namesOf = (is: 'queued' | 'appended', known: readonly Holder[]) =>
      new Set([...known, ...this.#all(is)].map(({ name }) => name))
    for (const name of namesOf('queued', before.queues))
      yield* this.#ofQueue(name, ...this.#versions(name, before.queues, after.queues))
    for (const name of namesOf('appended', before.streams))
      yield* this.#ofStream(name, ...this.#versions(name, before.streams, after.streams))
    const values = after.streams.find(({ name }) => name === VALUE_STORE)?.keys
    for (const { key } of this.#all('set'))
      if (!values?.has(key) && !this.#isUnset(key)) yield `${STORED}: the key '${key}'`
  }

  #all<Is extends Claim['is']>(is: Is, name?: string): Extract<Claim, { is: Is }>[] {
    const claims = this.#claims.filter((claim): claim is Extract<Claim, { is: Is }> => claim.is === is)
    return claims.filter((claim: Claim) => name === undefined || ('name' in claim && claim.name === name))
  }

  /** The object of this name before and after the entry. One that was deleted and created again counts as deleted. */
  #versions<T extends Holder>(name: string, before: readonly T[], after: readonly T[]): [T | undefined, T | undefined] {
    const old = before.find((each) => each.name === name)
    return [old, after.find((each) => (old === undefined ? each.name === name : each.id === old.id))]
  }

  #isUnset(key: string): boolean {
    return this.#all('unset').some(({ covers }) => covers(key))
  }

  /** Returns the violation if the commands have not asked to remove `lost` messages, or the object itself if `isGone`. */
  *#ofLoss(name: string, old: Holder | undefined, lost: number, isGone: boolean, rule: string): Iterable<string> {
    const converted = this.#after.streams.find((each) => each.name === VALUE_STORE)?.keys.get(name)?.size ?? 0
    const claims: Removal[] = [...this.#all('removed', name), ...this.#all('deleted', name)]
    const isConverted = this.#all('converted', name).length > 0 && lost <= converted
    const hasExpired = old !== undefined && old.keyExpiresMs <= this.#after.timeMs
    if (isConverted || hasExpired) claims.push({ is: 'deleted', name, ifUsedBy: REDIS_KEY })
    const cover = (some: readonly Removal[]) =>
      some.some(({ is }) => is === 'deleted') ||
      (!isGone && lost <= some.reduce((sum, claim) => sum + ('most' in claim ? claim.most : 0), 0))
    const isOwn = ({ ifUsedBy }: Removal) =>
      !ifUsedBy || !old || ('isExclusive' in old && old.isExclusive) || this.#uses.get(old.id)!.has(ifUsedBy)
    const what = `'${name}' ${isGone ? 'is gone with' : 'lacks'} ${lost} messages`
    if (!cover(claims)) yield `${rule}: ${what}`
    else if (!cover(claims.filter(isOwn))) yield `${SPARED}: ${what}`
  }

  *#ofQueue(name: string, old: QueueContents | undefined, now: QueueContents | undefined): Iterable<string> {
    const isGone = old !== undefined && now === undefined
    if (isGone && old.isTemporary) return
    const confirmed = this.#all('queued', name).flatMap(({ ids }) => ids.map((id): Held => ({ id, hasTtl: true })))
    const missingOf = (wanted: readonly Held[]) => {
      const left = (now?.messages ?? []).map(({ id }) => id)
      return wanted.filter(({ id }) => !left.includes(id) || left.splice(left.indexOf(id), 1).length === 0)
    }
    // A dead-letter queue may hold several copies of a message, of which only some may leave.
    const all = [...(old?.messages ?? []), ...confirmed]
    const fewer = new Set(missingOf(all).map(({ id }) => id))
    const lost = missingOf(all.filter((each) => fewer.has(each.id) && !this.#mayLeave(each, name, old, now)))
    // A list that Redis has created goes when it is empty, and so does a queue of delayed messages.
    const mustStay = isGone && !old.isTransient && !isDelayQueue(name)
    const rule = lost.some((each) => confirmed.includes(each)) ? STORED : CHOSEN
    yield* this.#ofLoss(name, old, lost.length, mustStay, rule)
  }

  /** Whether the message has moved, was settled, or was removed by a setting. */
  #mayLeave(
    { id, consumer, hasTtl, isPending, job }: Held,
    name: string,
    ...versions: (QueueContents | undefined)[]
  ): boolean {
    const [before, after] = [this.#before, this.#after]
    const copiesIn = (queue: QueueContents | undefined) => queue?.messages.filter((each) => each.id === id).length ?? 0
    const formerly = (queue: QueueContents) => [...before.queues, ...before.groups].find((each) => each.id === queue.id)
    const hasMoved = [...after.queues, ...after.groups].some(
      (each) => each !== versions[1] && copiesIn(each) > copiesIn(formerly(each)),
    )
    if (hasMoved || after.forStreams.includes(id) || (consumer !== undefined && job?.isCancelled)) return true
    // Removing a parent cancels its descendants. The parent's own removal is checked like any other.
    for (let parent = job?.parent; parent !== undefined; parent = parent.parent)
      if (!after.queues.some(({ messages }) => messages.some((each) => each.job === parent))) return true
    if (this.#all('settled').some((claim) => claim.consumer === consumer)) return true
    if (consumer === undefined && this.#all('debounced').length > 0) return true
    // These wait to be routed, which the model asserts.
    if (isPending && (isDelayQueue(name) || name === DEAD_LETTERS)) return true
    const passed = [...versions, ...after.queues.filter((each) => each.published > (formerly(each)?.published ?? 0))]
    const failsWithChild = job !== undefined && name !== DEAD_LETTERS
    const mayDie = (queue: QueueContents | undefined) =>
      queue?.mayDropDeadLetters && (queue.hasLimit || hasTtl || consumer !== undefined || failsWithChild)
    const hasExpired = (queue: QueueContents) => (formerly(queue)?.keyExpiresMs ?? Infinity) <= after.timeMs
    const receivers = passed.slice(versions.length) as QueueContents[]
    return after.totals.died > before.totals.died && (passed.some(mayDie) || receivers.some(hasExpired))
  }

  *#ofStream(name: string, old: StreamContents | undefined, now: StreamContents | undefined): Iterable<string> {
    const { timeMs } = this.#after
    const appended = this.#all('appended', name)
    let [lost, rule] = [0, CHOSEN]
    for (let number = 0; number < ((now ?? old)?.partitions.length ?? 1); number++) {
      const [was, is] = [old?.partitions[number], now?.partitions[number]]
      const added = (producer?: number) =>
        appended.reduce(
          (sum, each) => sum + (each.partition === number && each.producer === producer ? each.count : 0),
          0,
        )
      const openOf = (producer: number) => (was?.open.get(producer) ?? 0) + added(producer)
      const committed = this.#all('committed').reduce((sum, { producer }) => sum + openOf(producer), 0)
      const isRetained = (stream: StreamContents | undefined) => {
        const { ageMs = Infinity, count = Infinity, bytes = Infinity } = stream?.retention ?? {}
        return (was?.oldestMs ?? timeMs) + ageMs > timeMs && is!.next - (was?.first ?? 0) <= count && bytes === Infinity
      }
      if (
        is !== undefined &&
        (now!.kind === 'store' || (is.first > (was?.first ?? 0) && ![old, now].every(isRetained)))
      )
        continue
      // The cleaner removes the superseded messages of a compacted stream.
      if (is?.isCleaned && this.#entry.frames.some((frame) => frame.kind === 'node' && 'streamId' in frame.command))
        continue
      const missing = Math.max(0, (was?.confirmed ?? 0) + added() + committed - (is?.confirmed ?? 0))
      const producers = new Set(appended.flatMap(({ producer }) => producer ?? []))
      const unopened = [...producers].filter((producer) => (is?.open.get(producer) ?? 0) < added(producer)).length
      lost += missing + unopened
      if (unopened > 0 || (missing > 0 && added() + committed > 0)) rule = STORED
    }
    for (const [key, { expiresMs }] of now?.kind === 'store' ? (old?.keys ?? []) : [])
      lost += Number(!now!.keys.has(key) && expiresMs > timeMs && !this.#isUnset(key))
    yield* this.#ofLoss(name, old, lost, old !== undefined && now === undefined, rule)
  }
}
