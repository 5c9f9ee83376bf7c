/**
 * Stores the checkpoints (snapshots) of a node's machine. One of them is current. The next is written beside it, chunk
 * by chunk, and replaces it in one synced change of the store, which also deletes the old chunks. So at every moment
 * either the old one or the new one is complete on disk.
 *
 *     checkpoint                          the record of the current one
 *     chunk/<generation>/<number>         its chunks; each attempt to write a checkpoint has its own generation
 *
 * A checkpoint that is being sent to a peer is pinned: even if a newer one replaces it, it is kept until it is released
 * (trap 28).
 *
 * The caller decides what is in a chunk and when to make a checkpoint, and makes sure that no checkpoint is ahead of
 * the log.
 */
import { type Clock, EntryType, type LogIndex, type SnapshotMark } from '../../../raft/index.ts'
import { DamagedCheckpointError } from '../errors.ts'
import { DamagedValueError, type Store } from './store.ts'
import { readRecord, recordPut } from './store-record.ts'

const KEY = 'checkpoint'
const FORMAT = 1
const CHUNK_PREFIX = 'chunk/'
/**
 * Shortest pause after the write of a chunk, in milliseconds. So a checkpoint leaves the disk to the log most of the
 * time.
 */
const PAUSE_MS = 2

/** Who made the checkpoint: this node's machine, or the leader's, from which it was installed here. */
export type CheckpointOrigin = 'local' | 'installed'

export interface CheckpointInfo {
  readonly mark: SnapshotMark
  readonly chunks: number
  readonly bytes: number
  readonly origin: CheckpointOrigin
}

type PaceClock = Pick<Clock, 'now' | 'setTimer'>

/** Writes one new checkpoint, chunk by chunk. Each call must have ended before the next one begins. */
export interface CheckpointWriter {
  /**
   * Stores the checkpoint's next chunks, each of at most 256 KiB. Resolves when they are durable, after a pause that
   * leaves the disk to the log's writes.
   */
  put(...added: Uint8Array[]): Promise<void>
  /**
   * Makes the written checkpoint the current one, and resolves with the checkpoint that is durably current then. The
   * written one is abandoned if the current one is newer, or has the same index and is not damaged.
   */
  commit(): Promise<CheckpointInfo>
  /** Deletes the chunks that were put. Has no effect after a commit. */
  abandon(): Promise<void>
}

/** The JSON record in the key-value store that describes the current checkpoint and identifies its chunks. */
interface CheckpointRecord {
  readonly index: LogIndex
  readonly term: number
  readonly membership: { readonly index: LogIndex; readonly term: number; readonly data: string }
  readonly chunks: number
  readonly bytes: number
  readonly origin: CheckpointOrigin
  readonly generation: number
}

interface Held {
  readonly info: CheckpointInfo
  readonly generation: number
  pins: number
}

export class Checkpoints {
  readonly #store: Store
  readonly #clock: PaceClock | undefined
  #current: Held | undefined
  #damaged = false
  /**
   * Replaced checkpoints that are kept because a reader, such as a transfer to a peer, still uses them (see `pin`). The
   * key is the checkpoint's log index.
   */
  readonly #pinned = new Map<LogIndex, Held>()
  /** The store's keys of the chunks of a damaged checkpoint. They are deleted when a new checkpoint replaces it. */
  #remains: readonly string[] = []
  #generation = 0
  #writtenBytes = 0

  private constructor(store: Store, clock: PaceClock | undefined) {
    this.#store = store
    this.#clock = clock
  }

  /**
   * Reads the current checkpoint and checks every chunk of it, then deletes the chunks of unfinished checkpoints.
   * Without `clock`, the writing of new checkpoints is not throttled.
   */
  static async open(store: Store, clock?: PaceClock): Promise<Checkpoints> {
    const checkpoints = new Checkpoints(store, clock)
    await checkpoints.#recover()
    return checkpoints
  }

  get current(): CheckpointInfo | undefined {
    return this.#current?.info
  }

  /**
   * Whether the current checkpoint was found to be corrupt, at the start or by a later read. It stays true until
   * another checkpoint replaces that one.
   */
  get damaged(): boolean {
    return this.#damaged
  }

  /** Bytes of chunks that were written since this object was opened. */
  get writtenBytes(): number {
    return this.#writtenBytes
  }

  begin(mark: SnapshotMark, origin: CheckpointOrigin): CheckpointWriter {
    const generation = ++this.#generation
    let chunks = 0
    let bytes = 0
    let isOpen = true
    const remove = (): Promise<void> => this.#store.write({ deletes: chunkKeys(generation, chunks) })
    return {
      put: async (...added) => {
        const startedAt = this.#clock?.now() ?? 0
        await this.#store.write({ puts: added.map((chunk, i) => [chunkKey(generation, chunks + i), chunk]) })
        for (const { length } of added) {
          chunks++
          bytes += length
          this.#writtenBytes += length
        }
        await this.#pauseSince(startedAt)
      },
      commit: async () => {
        isOpen = false
        const { current } = this
        if (current !== undefined && current.mark.index >= mark.index + (this.#damaged ? 1 : 0)) {
          // The current checkpoint is at least as new, so delete the chunks of this one. The store writes in order, so
          // the current checkpoint is durable once the delete is.
          await remove()
          return current
        }
        const info = { mark, chunks, bytes, origin }
        await this.#switch({ info, generation, pins: 0 })
        return info
      },
      abandon: async () => {
        if (isOpen) await remove()
        isOpen = false
      },
    }
  }

  /**
   * Chunk `n`, from 0, of the checkpoint at that index; undefined when there is no such checkpoint (any more), or no
   * such chunk. Throws DamagedCheckpointError.
   */
  async readChunk(index: LogIndex, n: number): Promise<Uint8Array | undefined> {
    const held = this.#find(index)
    if (held === undefined || n >= held.info.chunks) return undefined
    try {
      const chunk = await this.#store.get(chunkKey(held.generation, n))
      if (chunk !== undefined) return chunk
      // A missing chunk is not damage if another checkpoint has replaced this one during the read.
      if (this.#find(index) !== held) return undefined
    } catch (error) {
      if (!(error instanceof DamagedValueError)) throw error
    }
    if (held === this.#current) this.#damaged = true
    throw new DamagedCheckpointError(`chunk ${n} of the checkpoint at ${index} is damaged`)
  }

  /** Keeps the checkpoint at that index readable until the returned function is called. The checkpoint must exist. */
  pin(index: LogIndex): () => void {
    const held = this.#find(index)
    if (held === undefined) throw new RangeError(`there is no checkpoint at ${index}`)
    held.pins++
    let isPinned = true
    return () => {
      if (!isPinned) return
      isPinned = false
      // Look the checkpoint up again, since a damaged one may have been replaced.
      const now = this.#find(index)!
      now.pins--
      if (now.pins > 0 || now === this.#current) return
      this.#pinned.delete(index)
      // The error of this delete can be ignored: the store itself reports a disk failure, which stops the node.
      this.#store.write({ deletes: chunkKeys(now.generation, now.info.chunks) }).catch(() => {})
    }
  }

  async #recover(): Promise<void> {
    const keys = await this.#store.keys(CHUNK_PREFIX)
    for (const key of keys) this.#generation = Math.max(this.#generation, generationOf(key))
    try {
      const record = await readRecord<CheckpointRecord>(this.#store, KEY, FORMAT)
      const held = record && toHeld(record)
      if (held !== undefined) await this.#check(held)
      this.#current = held
    } catch (error) {
      if (!(error instanceof DamagedValueError || error instanceof DamagedCheckpointError)) throw error
      this.#damaged = true
      // The checkpoint's record or one of its chunks is damaged. No chunk is deleted on the evidence of damaged data
      // (trap 30), so all stay until a new checkpoint replaces this one.
      this.#remains = keys
      return
    }
    const leftovers = keys.filter((key) => generationOf(key) !== this.#current?.generation)
    if (leftovers.length > 0) await this.#store.write({ deletes: leftovers })
  }

  /** Throws if a chunk is damaged, or if the chunks' number or total length differs from the checkpoint's record. */
  async #check({ info, generation }: Held): Promise<void> {
    let bytes = 0
    for (let n = 0; n < info.chunks; n++) {
      const chunk = await this.#store.get(chunkKey(generation, n))
      if (chunk === undefined) throw new DamagedCheckpointError(`chunk ${n} of the checkpoint is gone`)
      bytes += chunk.length
    }
    if (bytes !== info.bytes) throw new DamagedCheckpointError('the length of the checkpoint has changed')
  }

  /**
   * Makes `next` the current checkpoint, and deletes the previous one unless a reader still uses it. The switch happens
   * in memory first, so that no read starts on chunks that are about to be deleted. The new chunks are durable already.
   */
  async #switch(next: Held): Promise<void> {
    const previous = this.#current
    let garbage = this.#remains
    this.#current = next
    this.#damaged = false
    this.#remains = []
    // A new checkpoint at the same log index repairs a damaged one. Readers of the old one, such as a transfer to a
    // peer, continue in the new one.
    if (previous?.info.mark.index === next.info.mark.index) next.pins = previous.pins
    const isPinned = previous !== undefined && previous.pins > 0 && previous.info.mark.index < next.info.mark.index
    if (isPinned) this.#pinned.set(previous.info.mark.index, previous)
    else if (previous !== undefined) garbage = [...garbage, ...chunkKeys(previous.generation, previous.info.chunks)]
    await this.#store.write({ puts: [toPut(next)], deletes: garbage })
  }

  #find(index: LogIndex): Held | undefined {
    return this.#current?.info.mark.index === index ? this.#current : this.#pinned.get(index)
  }

  /**
   * Pauses after the write of a chunk, at least as long as that write took. So on a slow disk a checkpoint takes at
   * most half of the disk's time.
   */
  #pauseSince(startedAt: number): Promise<void> {
    const clock = this.#clock
    if (clock === undefined) return Promise.resolve()
    const ms = Math.max(PAUSE_MS, clock.now() - startedAt)
    return new Promise((resolve) => void clock.setTimer(ms, resolve))
  }
}

function chunkKey(generation: number, n: number): string {
  return `${CHUNK_PREFIX}${String(generation).padStart(12, '0')}/${String(n).padStart(8, '0')}`
}

function chunkKeys(generation: number, chunks: number): string[] {
  return Array.from({ length: chunks }, (_, n) => chunkKey(generation, n))
}

function generationOf(key: string): number {
  return Number(key.slice(CHUNK_PREFIX.length, key.lastIndexOf('/')))
}

function toPut({ info, generation }: Held): readonly [string, Uint8Array] {
  const { mark, chunks, bytes, origin } = info
  const { index, term } = mark
  const data = Buffer.from(mark.membership.data).toString('base64')
  const membership = { index: mark.membership.index, term: mark.membership.term, data }
  const record: CheckpointRecord = { index, term, membership, chunks, bytes, origin, generation }
  return recordPut(KEY, FORMAT, record)
}

function toHeld(record: CheckpointRecord): Held {
  const { index, term, chunks, bytes, origin, generation } = record
  const data = Uint8Array.from(Buffer.from(record.membership.data, 'base64'))
  const membership = { ...record.membership, type: EntryType.membership, data }
  return { info: { mark: { index, term, membership }, chunks, bytes, origin }, generation, pins: 0 }
}
