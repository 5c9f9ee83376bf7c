/**
 * A log that is used as Raft, checkpoints, installs and compactions use it, and a model of what it must hold. The
 * property test of all that together runs it on a disk with crashes, torn writes and corruption.
 *
 * The model knows the *truth*: what the cluster has committed at each index. It also has the list of all records in the
 * order of the calls. What a start finds must be the effect of a prefix of that list that covers every resolved call.
 * Otherwise the start must report what it lacks.
 */
import assert from 'node:assert/strict'
import { expect } from 'vitest'
import type { GroupLog } from '../../../node/storage/group/group-log.ts'
import { findMismatch } from '../../../node/storage/start/reconcile.ts'
import type { RecoveryReport } from '../../../node/storage/start/recovery-report.ts'
import { nothingRemoved, type SegmentManifest, withRemoved } from '../../../node/storage/store/segment-manifest.ts'
import type { Wal } from '../../../node/storage/wal.ts'
import { type Entry, EntryType, type HardState } from '../../../raft/index.ts'
import { findForeignBatches } from './foreign-batches.ts'
import { directory, group, World } from './world.ts'

type Record =
  | { readonly type: 'hardState'; readonly hardState: HardState }
  | { readonly type: 'entry'; readonly entry: Entry }
  | { readonly type: 'base'; readonly index: number; readonly term: number }
  | { readonly type: 'kept' }

interface State {
  hardState: HardState
  base: { index: number; term: number }
  /** Entries from `base.index + 1` on. */
  log: Entry[]
}

function emptyState(): State {
  return { hardState: { term: 0, vote: '', commit: 0 }, base: { index: 0, term: 0 }, log: [] }
}

function lastOf({ base, log }: State): number {
  return base.index + log.length
}

function apply(state: State, record: Record): void {
  if (record.type === 'hardState') state.hardState = record.hardState
  else if (record.type === 'entry') {
    state.log = [...state.log.slice(0, record.entry.index - state.base.index - 1), record.entry]
  } else if (record.type === 'base') {
    state.base = { index: record.index, term: record.term }
    state.log = []
  }
}

function text({ index, term, type, data }: Entry): string {
  return `${index}@${term}#${type}:${Buffer.from(data).toString('latin1')}`
}

export class RaftLike {
  readonly world: World
  wal!: Wal
  log!: GroupLog
  /** The committed entries. The entry of an index is in row `index - 1`. */
  readonly truth: Entry[] = []
  /** Indexes that messages refer to. */
  needed = new Set<number>()
  checkpoint: { mark: { index: number; term: number; membership: Entry }; origin: 'local' | 'installed' } | undefined
  readonly seen = { damages: 0, forgets: 0, torn: 0, removed: 0, rewritten: 0, repaired: 0, installs: 0, mismatches: 0 }
  #state = emptyState()
  /** The state to which the records in `#records` are applied. */
  #foundation = emptyState()
  #records: Record[] = []
  #resolved = 0
  #unanswered: Promise<unknown>[] = []
  #compacting: Promise<unknown> | undefined
  #life = 0
  #removed = nothingRemoved
  #written = 0
  /** Whether the disk was damaged since the last start. */
  #isDamaged = false
  #wasDamaged = false
  #termMax = 0
  #termFloor = 1

  constructor(seed: number) {
    this.world = new World(seed)
  }

  // ---- use

  append(cutBack: number, sizes: readonly number[], commitLag: number): void {
    const state = this.#state
    const { commit } = state.hardState
    const floor = Math.max(commit, state.base.index, this.checkpoint?.mark.index ?? 0)
    // The leader knows what is committed, so a log that differs is truncated there.
    const differs = state.log.find((entry) => entry.index <= this.truth.length && !this.#isTrue(entry))
    const wanted = Math.min(lastOf(state) + 1 - cutBack, differs?.index ?? Number.POSITIVE_INFINITY)
    const first = Math.max(floor + 1, wanted)
    const before = this.#termAt(first - 1)
    let term = Math.max(this.#termFloor, before, state.hardState.term) + (first <= lastOf(state) ? 1 : 0)
    const entries: Entry[] = []
    for (const [i, size] of sizes.entries()) {
      const index = first + i
      // A committed entry is the same whichever leader sends it again.
      const known = this.truth[index - 1]
      const entry = known ?? this.#generate(index, term, size)
      term = Math.max(term, entry.term)
      entries.push(entry)
    }
    const last = first - 1 + entries.length
    const hardState = {
      term,
      vote: `n${this.#written % 3}`,
      commit: Math.max(commit, Math.min(last, last - commitLag)),
    }
    // If entries replace others, Raft may say at once that the new ones are committed. On the disk the commit index
    // must not cover them before they are there.
    const isCut = first <= lastOf(state)
    const reported = isCut
      ? { ...hardState, commit: Math.min(hardState.commit, Math.max(commit, first - 1)) }
      : hardState
    this.#records.push(
      { type: 'hardState', hardState: reported },
      ...entries.map((entry) => ({ type: 'entry', entry }) as const),
    )
    apply(state, { type: 'hardState', hardState: reported })
    for (const entry of entries) apply(state, { type: 'entry', entry })
    for (let index = this.truth.length + 1; index <= reported.commit; index++) {
      this.truth.push(state.log[index - state.base.index - 1] as Entry)
    }
    this.#await(this.log.append({ hardState, entries }))
  }

  async read(share: number, bytesMax: number): Promise<void> {
    const from = Math.floor(share * (lastOf(this.#state) + 2))
    const { firstIndex } = this.log.held.index
    const expected = this.#state.log.slice(from - this.#state.base.index - 1)
    const found = await this.world.settle(this.log.read(from, bytesMax))
    expect(found.length > 0).toBe(from >= firstIndex && from <= lastOf(this.#state))
    if (from > this.#state.base.index) expect(found.map(text)).toEqual(expected.slice(0, found.length).map(text))
  }

  /**
   * Makes a checkpoint of the state up to a committed, synced entry. Drops the log below it, and the entries that no
   * message refers to.
   */
  checkpointAndCompact(share: number, keepTrailing: number, isLive: (index: number) => boolean): void {
    if (this.#compacting !== undefined) return
    const index = Math.min(this.#state.hardState.commit, this.#syncedLast())
    const before = this.checkpoint?.mark.index ?? 0
    const at = before + Math.floor(share * (index - before + 1))
    if (at < before || at > index || at < this.#state.base.index) return
    if (at > before) this.checkpoint = { mark: this.#markAt(at), origin: 'local' }
    const firstIndex = Math.max(this.log.held.index.firstIndex, at + 1 - keepTrailing)
    const live = new Set<number>()
    for (let i = 1; i <= at; i++) if ((this.needed.has(i) || i > before) && this.log.holds(i) && isLive(i)) live.add(i)
    this.needed = live
    const cutter = () => ({ needed: () => 1, cut: (entry: Entry) => this.#cut(entry) })
    const plan = { group, firstIndex, checkpointIndex: at, live: new Set([...live].sort((a, b) => a - b)), cutter }
    const compacting = this.wal.compact(plan).then((result) => {
      this.seen.removed += result.removed
      this.seen.rewritten += result.rewritten
      this.#compacting = undefined
    })
    compacting.catch(() => {})
    this.#compacting = compacting
  }

  /** The following compactions rewrite all present segments. */
  erase(): void {
    // A crash or a stop may interrupt it.
    this.wal.beginErasure().catch(() => {})
  }

  /**
   * Replaces the log by the leader's checkpoint: first come the bodies, then the mark in the store, then the restart of
   * the log.
   */
  async install(ahead: number, sizes: readonly number[], isLive: (index: number) => boolean): Promise<void> {
    const { settle } = this.world
    await settle.call(this.world, this.#compacting ?? Promise.resolve())
    const target = Math.max(lastOf(this.#state), this.truth.length) + ahead
    const term = Math.max(this.#termFloor, this.#state.hardState.term, this.truth.at(-1)?.term ?? 0) + 1
    while (this.truth.length < target) {
      this.truth.push(this.#generate(this.truth.length + 1, term, sizes[this.truth.length % sizes.length] ?? 0))
    }
    const references = this.truth.map(({ index }) => index).filter(isLive)
    const missing = (await this.log.missing(references)).map((index) => this.truth[index - 1] as Entry)
    for (const _ of missing) this.#records.push({ type: 'kept' })
    this.#await(this.log.retain(missing))
    await settle.call(this.world, Promise.all(this.#unanswered))
    this.checkpoint = { mark: this.#markAt(target), origin: 'installed' }
    this.needed = new Set(references)
    this.seen.installs++
    this.#reset(this.checkpoint.mark)
  }

  // ---- crash and restart

  crash(): void {
    this.#life++
    this.world.files.crash()
    // One batch may be torn, which leaves one foreign batch.
    if (!this.#wasDamaged) expect(findForeignBatches(this.world, this.#removed).length).toBeLessThan(2)
    this.#unanswered = []
    this.#compacting = undefined
  }

  async stop(): Promise<void> {
    await this.world.settle(this.wal.close())
    expect(this.#resolved).toBe(this.#records.length)
    // The close may have interrupted a compaction. The rest is removed another time.
    await this.#compacting?.catch(() => {})
    this.crash()
  }

  async damage(which: number, how: 'corrupt' | 'lose' | 'shorten'): Promise<void> {
    const names = await this.world.settle(this.world.files.list(directory))
    const name = names[which % names.length]
    if (name === undefined) return
    const path = `${directory}/${name}`
    // Nothing proves yet that this file was in use. Its loss looks like that of a file that was never filled.
    if (how !== 'corrupt' && names.indexOf(name) + 2 >= names.length) return
    this.#isDamaged = true
    this.#wasDamaged = true
    if (how === 'corrupt') this.world.files.corrupt(path)
    else if (how === 'lose') this.world.files.lose(path)
    else this.world.files.setContents(path, this.world.files.contents(path).slice(0, which % 9_000))
  }

  /** Opens the log and validates what it finds, twice. Then fetches missing entries as the node would. */
  async open(): Promise<void> {
    // A leader never makes two entries with one index and term. So entries after a crash get a higher term.
    this.#termFloor = this.#termMax + 1
    const first = await this.#start()
    await this.#validate(first)
    const before = await this.#summary()
    if (first.length > 0) {
      this.crash()
      const second = await this.#start()
      expect(second, 'a second start has nothing to report').toEqual([])
      expect(await this.#summary(), 'a second start finds the same').toEqual(before)
    }
    this.#isDamaged = false
    await this.#repair()
    await this.checkHeld()
  }

  async #start(): Promise<RecoveryReport[]> {
    const reported: RecoveryReport[] = []
    this.wal = await this.world.open({
      segmentBytes: 8192,
      batchBytesMax: 4000,
      idleMarkerMs: 20,
      mustExist: this.#life > 0,
      manifest: this.#manifest(),
      onDoubt: async (report) => void reported.push(report),
      ...(this.checkpoint && { checkpoint: { group, mark: this.checkpoint.mark } }),
    })
    this.log = this.wal.group(group)
    const mismatch = findMismatch(this.log.recovered(), this.checkpoint)
    if (mismatch !== undefined) {
      this.seen.mismatches++
      if (mismatch.forgets)
        expect(reported, `${mismatch.what}: noticed by the log already`).toMatchObject([{ forgets: true }])
      await this.world.settle(this.log.reset(mismatch.base))
    }
    return reported
  }

  async #validate(reported: readonly RecoveryReport[]): Promise<void> {
    const [report] = reported
    if (report?.torn !== undefined) this.seen.torn++
    if (report !== undefined && report.damages.length > 0) this.seen.damages++
    if (!this.#isDamaged) expect(report?.damages ?? [], 'crashes are never taken for damage').toEqual([])
    const isForgetting = this.#isDamaged && report?.forgets === true
    if (isForgetting) this.seen.forgets++
    const found = await this.#found()
    if (!isForgetting) this.#matchPrefix(found)
    this.#foundation = { hardState: found.hardState, base: { ...found.base }, log: [...found.log] }
    this.#state = found
    this.#records = []
    this.#resolved = 0
  }

  /** The log as the start has recovered it. */
  async #found(): Promise<State> {
    const { hardState, firstIndex, lastIndex, baseTerm, termRanges } = this.log.recovered()
    const log: Entry[] = []
    while (firstIndex + log.length <= lastIndex) {
      const entries = await this.world.settle(this.log.read(firstIndex + log.length, 100_000))
      expect(entries.length).toBeGreaterThan(0)
      log.push(...entries)
    }
    const starts = log.filter((entry, i) => log[i - 1]?.term !== entry.term)
    expect(termRanges).toEqual(starts.map(({ index, term }) => ({ firstIndex: index, term })))
    expect(firstIndex - 1).toBeLessThanOrEqual(this.checkpoint?.mark.index ?? 0)
    expect(hardState.commit).toBeLessThanOrEqual(lastIndex)
    return { hardState, base: { index: firstIndex - 1, term: baseTerm }, log }
  }

  #matchPrefix(found: State): void {
    const state: State = { ...this.#foundation, log: [...this.#foundation.log] }
    for (let count = 0; ; count++) {
      if (count >= this.#resolved && this.#same(state, found)) return
      const record = this.#records[count]
      expect(record, 'a prefix of the records gives what was found, and holds every resolved call').toBeDefined()
      apply(state, record as Record)
    }
  }

  #same(state: State, found: State): boolean {
    const mark = this.checkpoint?.mark.index ?? 0
    const above = ({ base, log }: State) => log.slice(Math.max(0, mark - base.index)).map(text)
    const { term, vote, commit } = state.hardState
    // If a crash came in the middle of an install, the start has reset the log to its mark.
    const last = Math.max(lastOf(state), this.checkpoint?.origin === 'installed' ? mark : 0)
    if (lastOf(found) !== last) return false
    if (found.hardState.term !== term || found.hardState.vote !== vote) return false
    // A start may learn more of the commit index from a checkpoint, and writes that down.
    const least = Math.min(commit, last)
    if (found.hardState.commit < least || found.hardState.commit > Math.max(least, mark)) return false
    return JSON.stringify(above(state)) === JSON.stringify(above(found))
  }

  /** Fetches missing entries that messages refer to from another node. */
  async #repair(): Promise<void> {
    const missing = await this.log.missing([...this.needed])
    if (!this.#wasDamaged) expect(missing, 'only damage loses what is needed').toEqual([])
    // Another node may have cut its copies.
    const fetched = missing.map((index) => {
      const entry = this.truth[index - 1] as Entry
      return index % 2 === 0 ? this.#cut(entry) : entry
    })
    this.seen.repaired += fetched.length
    for (const _ of fetched) this.#records.push({ type: 'kept' })
    this.#await(this.log.retain(fetched))
    await this.world.settle(Promise.all(this.#unanswered))
  }

  /** Checks that every needed entry is held, and that no held entry is wrong. `expect` is too slow for each entry. */
  async checkHeld(): Promise<void> {
    const mark = this.checkpoint?.mark.index ?? 0
    const settled = Math.max(mark, this.#state.hardState.commit)
    const found = new Set<number>()
    for (let from = 0; ;) {
      const entries = await this.world.settle(this.log.readHeld(from, 3_000))
      if (entries.length === 0) break
      for (const entry of entries) {
        assert(entry.index >= from, 'held entries come in rising order')
        from = entry.index + 1
        found.add(entry.index)
        assert(this.log.holds(entry.index), `entry ${entry.index} was read, so it is held`)
        const truth = this.truth[entry.index - 1]
        if (entry.index > settled) continue
        // Only entries that a checkpoint covers may have been cut.
        const isCut = truth !== undefined && entry.index <= mark && entry.data.length < truth.data.length
        const expected = isCut ? this.#cut(truth) : truth
        assert.equal(text(entry), expected && text(expected), `held entry ${entry.index} is the committed one`)
      }
    }
    for (const index of this.needed) assert(found.has(index), `entry ${index} is needed`)
    expect(await this.log.missing([...this.needed])).toEqual([])
  }

  async finish(): Promise<void> {
    await this.world.settle(Promise.all([...this.#unanswered, this.#compacting]))
    await this.checkHeld()
    await this.stop()
    await this.open()
  }

  // ---- helpers

  /** In this model the first half of an entry is needed, and the rest is not. */
  #cut(entry: Entry): Entry {
    const { length } = (this.truth[entry.index - 1] as Entry).data
    return { ...entry, data: entry.data.subarray(0, Math.ceil(length / 2)) }
  }

  async #summary(): Promise<object> {
    const { hardState, firstIndex, lastIndex, baseTerm } = this.log.recovered()
    // The commit index is left out, because the first start has written down what it found out about it.
    return {
      term: hardState.term,
      vote: hardState.vote,
      firstIndex,
      lastIndex,
      baseTerm,
      missing: await this.log.missing([...this.needed]),
    }
  }

  #reset(mark: { index: number; term: number }): void {
    this.#records.push({ type: 'base', index: mark.index, term: mark.term })
    apply(this.#state, { type: 'base', index: mark.index, term: mark.term })
    this.#await(this.log.reset(mark))
  }

  #await(promise: Promise<void>): void {
    const upTo = this.#records.length
    const life = this.#life
    this.#unanswered.push(
      promise.then(() => {
        if (life === this.#life) this.#resolved = Math.max(this.#resolved, upTo)
      }),
    )
  }

  /** The index up to which the present log is synced. */
  #syncedLast(): number {
    const state: State = { ...this.#foundation, log: [...this.#foundation.log] }
    for (const record of this.#records.slice(0, this.#resolved)) apply(state, record)
    let last = lastOf(state)
    // Entries that an append in progress replaces do not count.
    for (const record of this.#records.slice(this.#resolved)) {
      if (record.type === 'entry') last = Math.min(last, record.entry.index - 1)
    }
    return last
  }

  #termAt(index: number): number {
    const { base, log } = this.#state
    return index === base.index ? base.term : (log[index - base.index - 1]?.term ?? 0)
  }

  #markAt(index: number) {
    const { term } = this.truth[index - 1] as Entry
    return { index, term, membership: { index: 1, term: 1, type: EntryType.membership, data: Buffer.alloc(0) } }
  }

  #isTrue(entry: Entry): boolean {
    const truth = this.truth[entry.index - 1]
    return truth !== undefined && text(truth) === text(entry)
  }

  #generate(index: number, term: number, size: number): Entry {
    this.#written++
    this.#termMax = Math.max(this.#termMax, term)
    return { index, term, type: EntryType.command, data: Buffer.alloc(size, `${this.#written};`) }
  }

  /** The manifest becomes durable after a while, as the store would make it. */
  #manifest(): SegmentManifest {
    const life = this.#life
    const read = () => this.#removed
    return {
      get value() {
        return read()
      },
      remove: (sequences) =>
        new Promise((resolve) => {
          this.world.scheduler.after(0.3, () => {
            if (life !== this.#life) return
            this.#removed = withRemoved(this.#removed, sequences)
            resolve()
          })
        }),
    }
  }
}
