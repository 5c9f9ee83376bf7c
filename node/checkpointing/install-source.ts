/**
 * The sending side of installs and repairs: serves peers' queries for chunks of this node's checkpoint, for
 * committed entries, or for pages of segments.
 *
 * While a peer pulls a checkpoint, that checkpoint is pinned, with the bodies that it refers to and the log above its
 * mark. The pin ends PIN_MS after the peer's last query. Without it a newer checkpoint would make every install restart
 * (trap 28). Bounded: there is one pin for each peer, and SERVES_MAX queries of a peer are answered at a time. Further
 * queries are dropped, and the peer retries.
 *
 * An entry that is not applied here is never served: another leader's entry may still be committed at its index.
 */

import type { Entry, LogIndex } from '../../raft/index.ts'
import {
  type BucketQuery,
  FETCH_BYTES_MAX,
  type FetchAnswer,
  type FetchQuery,
  type FetchResponse,
} from '../peers/fetch-codec.ts'
import type { MemberQuery } from '../peers/member-query.ts'
import { DamagedCheckpointError } from '../storage/errors.ts'
import type { CheckpointInfo } from '../storage/store/checkpoints.ts'
import type { CheckpointingBasics, CheckpointStore, EntryStore, References, SegmentKeeper } from './ports.ts'

/** How long a checkpoint that a peer is fetching is kept after that peer's last query, milliseconds. */
export const PIN_MS = 15_000

/** The most queries of one peer that are served concurrently. Further ones are dropped, and the peer retries them. */
const SERVES_MAX = 4

/** The result of comparing this node's Redis script results with those of the other members. */
export type ScriptVerdict = 'accepted' | 'pending' | 'disputed'

export interface InstallSourceOptions extends CheckpointingBasics {
  readonly checkpoints: Pick<CheckpointStore, 'current' | 'readChunk' | 'pin'>
  readonly entries: Pick<EntryStore, 'readHeld'>
  readonly references: () => References
  readonly segments: Pick<SegmentKeeper, 'answer' | 'incomplete'>
  /** Answers a peer's query about bucket access. If this option is absent, such queries get no valid answer. */
  readonly answerBucket?: ((query: BucketQuery) => Promise<FetchAnswer>) | undefined
  readonly answerMember?: ((query: MemberQuery) => Promise<FetchAnswer>) | undefined
  /** Only an accepted checkpoint is served. A copy of a diverged state could outvote the correct one. */
  readonly scriptVerdictAt?: ((index: LogIndex) => ScriptVerdict) | undefined
  readonly appliedIndex: () => LogIndex
  /**
   * Resolves with those of the given log entries that this node has lost. Without this option, the node reports no
   * losses to its peers.
   */
  readonly missing?: (indexes: readonly LogIndex[]) => Promise<LogIndex[]>
  /** Drops the answer if there is no peer connection or its send buffer is full; the peer then retries. */
  readonly send: (to: string, response: FetchResponse) => void
  /** Called when a chunk of the current checkpoint is damaged, which makes the checkpoint unusable. */
  readonly onDamaged: (error: Error) => void
}

export interface CheckpointPin {
  readonly info: CheckpointInfo
  readonly references: References
  readonly release: () => void
  lastUseMs: number
}

export class InstallSource {
  readonly #options: InstallSourceOptions
  /** The checkpoint that each peer is fetching, by peer id. It is kept even if a newer checkpoint replaces it. */
  readonly #pins = new Map<string, CheckpointPin>()
  /** The number of queries that are being served, by the id of the peer. */
  readonly #serving = new Map<string, number>()
  #cancelTimer: (() => void) | undefined

  constructor(options: InstallSourceOptions) {
    this.#options = options
  }

  /** The log entries of the checkpoints that peers are fetching. A compaction must keep these entries. */
  pinned(): References[] {
    return [...new Set([...this.#pins.values()].map(({ references }) => references))]
  }

  /**
   * Returns the index from which the log must be kept, so that peers can continue from the checkpoints that they are
   * fetching. Undefined if no peer is fetching one.
   */
  logFloor(): LogIndex | undefined {
    const marks = [...this.#pins.values()].map(({ info }) => info.mark.index + 1)
    return marks.length === 0 ? undefined : Math.min(...marks)
  }

  get peers(): string[] {
    return [...this.#pins.keys()]
  }

  stop(): void {
    this.#cancelTimer?.()
    for (const pin of this.#pins.values()) pin.release()
    this.#pins.clear()
  }

  onRequest(from: string, { id, query }: { readonly id: number; readonly query: FetchQuery }): void {
    const serving = this.#serving.get(from) ?? 0
    if (serving >= SERVES_MAX) return
    this.#serving.set(from, serving + 1)
    this.#answer(from, query)
      .then((answer) => answer && this.#options.send(from, { id, answer }), this.#options.onFatal)
      .finally(() => this.#served(from))
  }

  #served(from: string): void {
    const serving = this.#serving.get(from)! - 1
    if (serving > 0) this.#serving.set(from, serving)
    else this.#serving.delete(from)
  }

  #answer(from: string, query: FetchQuery): Promise<FetchAnswer | undefined> {
    if (query.what === 'chunk') return this.#chunk(from, query.mark, query.n)
    if (query.what === 'bucket') return this.#options.answerBucket?.(query) ?? Promise.resolve({ what: 'gone' })
    if (query.what === 'member') return this.#options.answerMember?.(query.query) ?? Promise.resolve({ what: 'gone' })
    if (query.what === 'incomplete') return Promise.resolve({ ...query, segments: this.#options.segments.incomplete })
    const pin = this.#pins.get(from)
    if (pin !== undefined) pin.lastUseMs = this.#options.clock.now()
    if (query.what === 'lacks') return this.#answerMissing(query.indexes)
    return query.what === 'pages' ? this.#options.segments.answer(query) : this.#entries(query.indexes)
  }

  async #answerMissing(asked: readonly LogIndex[]): Promise<FetchAnswer> {
    const indexes = (await this.#options.missing?.(asked)) ?? []
    return { what: 'lacks', appliedIndex: this.#options.appliedIndex(), indexes }
  }

  async #chunk(from: string, mark: LogIndex, n: number): Promise<FetchAnswer | undefined> {
    const verdict = this.#options.scriptVerdictAt?.(mark)
    const pin = verdict === 'disputed' ? undefined : this.#pin(from, mark)
    if (pin === undefined || n >= pin.info.chunks) return { what: 'gone' }
    // Send no answer yet. The peer repeats its query, and the pin keeps the checkpoint until it has been compared.
    if (verdict === 'pending') return undefined
    try {
      const bytes = await this.#options.checkpoints.readChunk(mark, n)
      return bytes === undefined ? { what: 'gone' } : { what: 'chunk', chunks: pin.info.chunks, bytes }
    } catch (error) {
      if (!(error instanceof DamagedCheckpointError)) throw error
      this.#options.onDamaged(error)
      return { what: 'gone' }
    }
  }

  /**
   * Pins the checkpoint at index `mark`, so that it stays readable for the peer `from`, or renews that pin. Only the
   * current checkpoint can get a new pin. For any other checkpoint that the peer has not pinned, returns undefined.
   */
  #pin(from: string, mark: LogIndex): CheckpointPin | undefined {
    const { checkpoints, clock, references } = this.#options
    const held = this.#pins.get(from)
    const info = checkpoints.current
    // A pin keeps a checkpoint on disk while a peer fetches it. Renew the peer's existing pin, unless its checkpoint
    // was damaged and has been replaced by a new checkpoint with the same index.
    if (held?.info.mark.index === mark && (info?.mark.index !== mark || info === held.info)) {
      held.lastUseMs = clock.now()
      return held
    }
    if (info?.mark.index !== mark) return undefined
    held?.release()
    const pin = { info, references: references(), release: checkpoints.pin(mark), lastUseMs: clock.now() }
    this.#pins.set(from, pin)
    this.#watchPins()
    return pin
  }

  #watchPins(): void {
    if (this.#cancelTimer !== undefined) return
    this.#cancelTimer = this.#options.clock.setTimer(PIN_MS / 5, () => {
      this.#cancelTimer = undefined
      const nowMs = this.#options.clock.now()
      for (const [peer, pin] of this.#pins) {
        if (nowMs - pin.lastUseMs < PIN_MS) continue
        this.#pins.delete(peer)
        pin.release()
      }
      if (this.#pins.size > 0) this.#watchPins()
    })
  }

  async #entries(indexes: readonly LogIndex[]): Promise<FetchAnswer> {
    const found: Entry[] = []
    let bytes = 0
    let covered = 0
    while (covered < indexes.length) {
      // Read ahead only if the peer also asks for the next index. Otherwise the extra bytes would be wasted, because
      // the entries of old messages lie far apart on disk.
      const isRange = indexes[covered + 1] === indexes[covered]! + 1
      const read = await this.#read(indexes[covered]!, isRange ? FETCH_BYTES_MAX - bytes : 1)
      // An empty read means that this node has no entry at or after this index. So there is no need to look up the
      // query's remaining indexes.
      if (read.length === 0) covered = indexes.length
      for (const entry of read) {
        while (covered < indexes.length && indexes[covered]! < entry.index) covered++
        if (indexes[covered] !== entry.index) continue
        if (found.length > 0 && bytes + entry.data.length > FETCH_BYTES_MAX) {
          return { what: 'entries', covered, entries: found }
        }
        found.push(entry)
        bytes += entry.data.length
        covered++
      }
    }
    return { what: 'entries', covered, entries: found }
  }

  /** Reads log entries for a peer, but only applied ones, since later entries are not known to be committed. */
  async #read(from: LogIndex, bytesMax: number): Promise<Entry[]> {
    const { appliedIndex, entries } = this.#options
    const through = appliedIndex()
    if (from > through) return []
    const read = await entries.readHeld(from, Math.max(1, bytesMax))
    return read.filter(({ index }) => index <= through)
  }
}
