/**
 * Serves a backup of the running cluster, part by part: a checkpoint that has everything that was confirmed before the
 * backup began, and the bodies of its messages. The node keeps serving meanwhile. It keeps that checkpoint with its
 * bodies until PIN_MS after the last query.
 *
 * An answer depends only on its query, so the client may retry after a lost connection.
 */

import type { Clock, LogIndex } from '../../raft/index.ts'
import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import type { BackupCursor, BackupPart, Definitions, QueryRequest } from '../../wire/frames/queries.ts'
import type { Access, User } from '../auth/access.ts'
import { within } from '../base/clock.ts'
import type { DurableCheckpoint } from '../checkpointing/checkpointer.ts'
import { entryCutter } from '../checkpointing/entry-cutter.ts'
import type { CheckpointPin } from '../checkpointing/install-source.ts'
import type { LostEntries } from '../checkpointing/lost-entries.ts'
import type { CheckpointStore, EntryStore, References } from '../checkpointing/ports.ts'
import { isOffloaded, type Machine, type OffloadedSegment, type StreamSegment } from '../machine/index.ts'
import { rangesOf } from '../streams/page.ts'
import type { PageStore, ReadPages } from '../streams/page-store.ts'
import { encodeEntryBody, encodeHead, encodeInfo, encodeRecordHead, RecordType } from './format.ts'
import { Part, RECORD_PAGES_MAX } from './part.ts'

/** How long the checkpoint of a running backup is kept after the client's last request for a part, milliseconds. */
const PIN_MS = 60_000
/** The maximum number of queues in one response when the cluster's definitions are exported. */
const QUEUES_MAX = 1_000
/** A request for a part of a backup is answered after about this time even if the part is not full, milliseconds. */
const ANSWER_MS = 2_000

export interface BackupSourceOptions {
  readonly access: Pick<Access, 'require'>
  readonly clock: Clock
  readonly wallNow: () => number
  readonly release: string
  readonly checkpoints: Pick<CheckpointStore, 'current' | 'readChunk' | 'pin'>
  readonly entries: Pick<EntryStore, 'readHeld' | 'missing'>
  readonly findLost: (missing: readonly LogIndex[], references: References, signal: AbortSignal) => Promise<LostEntries>
  readonly pages: Pick<PageStore, 'read'>
  /** Checks whether the bucket has the objects of offloaded segments (node/bucket/checks/references.ts). */
  readonly objects: {
    findFaulty(segments: readonly OffloadedSegment[]): Promise<ReadonlySet<string>>
    lacksPages(segment: OffloadedSegment, page: number, isIntact: readonly boolean[]): Promise<boolean>
  }
  readonly checkpointer: {
    readonly durable: DurableCheckpoint
    /** Resolves when a durable checkpoint covers the log up to `index`. */
    reach(index: LogIndex): Promise<void>
  }
  readonly appliedIndex: () => LogIndex
  readonly machine: Pick<Machine, 'definitions' | 'bucket' | 'restoredAtMs'>
}

interface Pin extends CheckpointPin {
  readonly madeAtMs: number
}

/**
 * A listing of the bucket, which checks that the objects needed by a backup exist. Each backup makes its own listing,
 * since an object may vanish at any time.
 */
interface Listing {
  readonly pin: Pin
  /** The names of the segments whose objects are missing or damaged. */
  readonly faulty: Promise<ReadonlySet<string>>
  lastUseMs: number
}

type PartOptions = Pick<QueryRequest<'backup'>, 'refer' | 'acceptLoss'>

export class BackupSource {
  readonly #options: BackupSourceOptions
  /** The checkpoints that are kept for running backups, by log index. Backups that begin together share one. */
  readonly #pins = new Map<LogIndex, Pin>()
  readonly #listings = new Map<number, Listing>()
  #lastListing = 0
  readonly #stop = new AbortController()
  #cancelTimer: (() => void) | undefined

  constructor(options: BackupSourceOptions) {
    this.#options = options
  }

  /** Returns the entries and segments that running backups need, which must not be deleted. */
  pinned(): References[] {
    return [...this.#pins.values()].map(({ references }) => references)
  }

  stop(): void {
    this.#stop.abort()
    this.#cancelTimer?.()
    for (const { release } of this.#pins.values()) release()
    this.#pins.clear()
  }

  definitions(user: User, after: string): Definitions {
    this.#options.access.require(user, 'admin')
    return this.#options.machine.definitions(after, QUEUES_MAX)
  }

  /** Returns the next part of the file, or the first part if there is no cursor. Rejects with MeshError. */
  async part(
    user: User,
    cursor: BackupCursor = { index: this.#options.appliedIndex() },
    options: PartOptions = {},
  ): Promise<BackupPart> {
    this.#options.access.require(user, 'admin')
    const { record, chunk, segment, page = 0, entry = 0 } = cursor
    if (record === undefined && cursor.listing === undefined) return this.#begin(cursor.index, options)
    const pin = this.#pins.get(cursor.index)
    const listing = cursor.listing === undefined ? undefined : this.#listings.get(cursor.listing)
    if (pin === undefined || (cursor.listing !== undefined && listing?.pin !== pin)) {
      throw new MeshError('Precondition', 'this node does not have the backup that was begun: begin it once more')
    }
    pin.lastUseMs = this.#options.clock.now()
    if (listing !== undefined) listing.lastUseMs = pin.lastUseMs
    if (record === undefined) return this.#head(pin, cursor.listing)
    if (chunk !== undefined) return this.#chunks(pin, { ...cursor, record, chunk })
    if (segment === undefined) return this.#entries(pin, { ...cursor, record, entry })
    return this.#pages(pin, { ...cursor, record, segment, page }, await listing?.faulty, options)
  }

  /**
   * Returns the first part of a backup, after making a checkpoint that covers `index`. If that takes longer than
   * `ANSWER_MS`, the part is empty and the client asks again.
   */
  async #begin(index: LogIndex, { refer }: PartOptions): Promise<BackupPart> {
    const { checkpointer, clock, objects, wallNow } = this.#options
    const isMade = await Promise.race([
      checkpointer.reach(index).then(() => true),
      new Promise<false>((resolve) => void clock.setTimer(ANSWER_MS, () => resolve(false))),
    ])
    const pin = isMade ? this.#pin(wallNow()) : undefined
    if (pin === undefined) return { bytes: new Uint8Array(0), next: { index } }
    const referred = refer ? (pin.references.segments ?? []).filter(isOffloaded) : []
    const missing = await this.#options.entries.missing(pin.references, pin.info.mark.index)
    // Missing log entries block the backup, unless they hold stream messages and no member has them. Such lost entries
    // are left out of the backup.
    const lost = await this.#options.findLost(missing, pin.references, this.#stop.signal)
    if (missing.length > lost.indexes.size) {
      const what = `this node lacks ${counted(missing.length, 'log entry', 'log entries')} with messages, and fetches them from other nodes`
      throw new MeshError('Precondition', `${what}: try again later, or make the backup on another node`)
    }
    if (referred.length === 0) return this.#head(pin, undefined)
    // The id of the bucket listing is a timestamp, so that it stays unique if the client moves to another node.
    this.#lastListing = Math.max(this.#lastListing + 1, Math.floor(wallNow()))
    this.#listings.set(this.#lastListing, { pin, faulty: objects.findFaulty(referred), lastUseMs: clock.now() })
    return this.#head(pin, this.#lastListing)
  }

  /**
   * Returns the first part of a backup, which has the file's head and metadata. While the bucket's objects are still
   * being listed, it returns an empty part, and the client asks again.
   */
  async #head(pin: Pin, listing: number | undefined): Promise<BackupPart> {
    const { clock, release } = this.#options
    const { mark, chunks } = pin.info
    const refers = listing !== undefined
    const cursor = { index: mark.index, ...(refers && { listing }) }
    const faulty = refers ? await within(clock, ANSWER_MS, this.#listings.get(listing)!.faulty) : new Set()
    if (faulty === undefined) return { bytes: new Uint8Array(0), next: cursor }
    const body = encodeInfo(mark, {
      chunks,
      madeAtMs: pin.madeAtMs,
      restoredAtMs: this.#options.machine.restoredAtMs,
      release,
      ...(refers && { refers, objectsChecked: true }),
    })
    const bytes = Buffer.concat([
      encodeHead(Boolean(pin.references.segments?.length), refers, faulty.size > 0),
      encodeRecordHead(0, RecordType.facts, [body]),
      body,
    ])
    return { bytes, next: { ...cursor, record: 1, chunk: 0 } }
  }

  #pin(madeAtMs: number): Pin | undefined {
    const { checkpoints, checkpointer, clock } = this.#options
    const { mark, references } = checkpointer.durable
    const info = checkpoints.current
    // The two indexes differ while a new checkpoint is being committed. No checkpoint can be pinned then, and the
    // client retries.
    if (info === undefined || info.mark.index !== mark?.index) return undefined
    const known = this.#pins.get(info.mark.index)
    if (known !== undefined) {
      known.lastUseMs = clock.now()
      return known
    }
    const release = checkpoints.pin(info.mark.index)
    const pin = { info, references, release, madeAtMs, lastUseMs: clock.now() }
    this.#pins.set(info.mark.index, pin)
    this.#watch()
    return pin
  }

  #watch(): void {
    this.#cancelTimer ??= this.#options.clock.setTimer(PIN_MS / 4, () => {
      this.#cancelTimer = undefined
      const nowMs = this.#options.clock.now()
      for (const [number, { lastUseMs }] of this.#listings)
        if (nowMs - lastUseMs >= PIN_MS) this.#listings.delete(number)
      for (const [index, { lastUseMs, release }] of this.#pins) {
        if (nowMs - lastUseMs < PIN_MS) continue
        this.#pins.delete(index)
        release()
      }
      if (this.#pins.size > 0) this.#watch()
    })
  }

  async #chunks(
    { info, references }: Pin,
    cursor: BackupCursor & { record: number; chunk: number },
  ): Promise<BackupPart> {
    const part = new Part(cursor.record)
    let chunk = cursor.chunk
    for (; chunk < info.chunks && part.hasCapacity; chunk++) {
      const body = await this.#options.checkpoints.readChunk(info.mark.index, chunk)
      if (body === undefined) throw new MeshError('Precondition', 'the checkpoint is gone: begin the backup once more')
      part.add(RecordType.chunk, [body])
    }
    const after = references.segments?.length ? { segment: 0 } : { entry: 0 }
    return {
      bytes: part.bytes,
      next: { ...backupOf(cursor), record: part.record, ...(chunk < info.chunks ? { chunk } : after) },
    }
  }

  /**
   * Returns the next part of a backup, filled with pages of stream segments. Pages that no member has are left out.
   * `faulty` names the segments whose bucket objects are missing or damaged. It is undefined unless the backup refers
   * to the bucket.
   */
  async #pages(
    { references: { segments = [] } }: Pin,
    cursor: BackupCursor & { record: number; segment: number; page: number },
    faulty: ReadonlySet<string> | undefined,
    options: PartOptions,
  ): Promise<BackupPart> {
    const part = new Part(cursor.record)
    let { segment: number, page } = cursor
    const endMs = this.#options.clock.now() + ANSWER_MS
    while (number < segments.length && part.hasCapacity && this.#options.clock.now() < endMs) {
      const segment = segments[number]!
      const count = Math.min(RECORD_PAGES_MAX, segment.pages - page)
      if (count <= 0 || (segment.object !== undefined && faulty?.has(segment.name) === false)) {
        ;[number, page] = [number + 1, 0]
        continue
      }
      if (page === 0 && faulty?.has(segment.name)) part.addFaultyObject(segment.name)
      const { bytes, isIntact } = await this.#read(segment, page, count, options)
      for (const range of rangesOf(segment.name, page, bytes, isIntact)) part.addPages(range)
      page += count
    }
    const after = number < segments.length ? { segment: number, page } : { entry: 0 }
    return { bytes: part.bytes, next: { ...backupOf(cursor), record: part.record, ...after } }
  }

  /**
   * Reads pages of a segment from this node, the bucket or another member. Rejects if a page is unavailable, unless its
   * loss is final or was accepted.
   */
  async #read(segment: StreamSegment, page: number, count: number, { acceptLoss }: PartOptions): Promise<ReadPages> {
    const { machine, objects, pages } = this.#options
    const read = await pages.read(segment, page, count)
    if (read.isFinal) return read
    if (read.problem === undefined) {
      const what = `the segment ${segment.name} is incomplete on this node, which fetches its pages from other nodes`
      throw new MeshError('Precondition', `${what}: try again later, or make the backup on another node`)
    }
    const row = machine.bucket.segment(segment.name) ?? segment
    if (!isOffloaded(row) || !(await objects.lacksPages(row, page, read.isIntact)))
      throw new MeshError('Overloaded', `the segment ${segment.name} cannot be read from the bucket: ${read.problem}`)
    if (acceptLoss || row.object.isLost) return read
    const place = machine.bucket.placeOf(segment.name)
    const stream = place === undefined ? 'a deleted stream' : `stream '${place.stream}', partition ${place.partition},`
    const what = `the backup would lack messages of ${stream} at offsets ${row.first} to ${row.next - 1}`
    const why = `no member that answers has a copy of the object ${row.object.key} (${read.problem})`
    const advice = "'meshmq bucket check' names all such objects: put them back, or back up the rest with --accept-loss"
    throw new MeshError('Precondition', `${what}, since ${why}. ${advice}`)
  }

  async #entries(
    { info, references }: Pin,
    { index, record, entry }: BackupCursor & { record: number; entry: number },
  ): Promise<BackupPart> {
    const part = new Part(record)
    const cutter = entryCutter([references])
    let from = entry
    const endMs = this.#options.clock.now() + ANSWER_MS
    while (part.hasCapacity && this.#options.clock.now() < endMs) {
      const read = from > info.mark.index ? [] : await this.#options.entries.readHeld(from, part.capacity)
      const held = read.filter((each) => each.index <= info.mark.index)
      if (held.length === 0) {
        part.add(RecordType.end, [])
        return { bytes: part.bytes }
      }
      for (const each of held) {
        if (!part.hasCapacity) break
        from = each.index + 1
        if (references.has(each.index)) part.add(RecordType.entry, encodeEntryBody(cutter?.cut(each) ?? each))
      }
    }
    return { bytes: part.bytes, next: { index, record: part.record, entry: from } }
  }
}

function backupOf({ index, listing }: BackupCursor): BackupCursor {
  return { index, ...(listing !== undefined && { listing }) }
}
