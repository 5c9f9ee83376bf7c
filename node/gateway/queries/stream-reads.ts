/**
 * Serves the SDK's stream readers. A reader has no replicated state: it long-polls its own node for the messages from
 * an offset on.
 */
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { MeshError } from '../../../wire/errors.ts'
import { encodeDeliverFrame } from '../../../wire/frames/deliver.ts'
import { streamNameProblem } from '../../../wire/model/names.ts'
import {
  noSuchStreamText,
  notAStoreText,
  type OffsetRange,
  replacedStreamText,
  type StoredValue,
  type StreamCursor,
  type StreamInfo,
  type StreamPage,
} from '../../../wire/model/stream.ts'
import type { Machine, ReadPlan } from '../../machine/index.ts'
import { readChain } from './key-chain.ts'
import {
  type Bodies,
  PAGE_BYTES_MAX,
  PAGE_MESSAGES_MAX,
  StreamBodies,
  type StreamBodiesOptions,
} from './stream-bodies.ts'

/** The longest wait of a long poll, so that the query of a disconnected client is released soon. */
const WAIT_MS_MAX = 5_000

export interface StreamReadsOptions extends StreamBodiesOptions {
  readonly replica: { readonly machine: Pick<Machine, 'streams'>; readonly isAlone: boolean }
}

export class StreamReads {
  readonly #options: StreamReadsOptions
  readonly #bodies: StreamBodies
  /**
   * For each stream, the callbacks of its waiting readers. With `isOver`, a reader must stop waiting unconditionally.
   */
  readonly #waiting = new Map<string, Set<(isOver: boolean) => void>>()

  constructor(options: StreamReadsOptions) {
    this.#options = options
    this.#bodies = new StreamBodies(options)
  }

  get #machine(): StreamReadsOptions['replica']['machine'] {
    return this.#options.replica.machine
  }

  /** Returns the stream's info, including each partition's first offset at or after this wall-clock time. */
  async infoAt(name: string, wallMs: number): Promise<StreamInfo> {
    const info = this.#machine.streams.info(name)
    if (info === undefined) throw noSuchStreamError(name)
    const offsets: number[] = []
    for (const found of this.#machine.streams.findTime(name, wallMs)!) {
      offsets.push(typeof found === 'number' ? found : await this.#options.segments().offsetAtTime(found, wallMs))
    }
    // The stream may have been trimmed, grown or replaced during the search.
    const now = this.#machine.streams.info(name)
    if (now?.identity !== info.identity || now.partitions.length !== offsets.length) return this.infoAt(name, wallMs)
    return { ...now, offsetsAtTime: offsets.map((offset, number) => Math.max(offset, now.partitions[number]!.first)) }
  }

  /**
   * Calls `done` as soon as a read would return a result or an error, and after the cursor's `waitMs` at the latest.
   * `done` gets a cursor that is advanced past the messages that this reader skips.
   */
  whenReadable(name: string, cursor: StreamCursor, done: (unseen: StreamCursor) => void): void {
    let unseen = cursor
    const isReadable = () => {
      const plan = this.#machine.streams.planRead(name, unseen, 1, 1)
      if (plan === undefined || (plan.gap ?? plan.sealed ?? plan.isIncomplete) !== undefined) return true
      // Continue the next search where this one ended. This also pins the start of a reader that asked for the oldest
      // offset, so that it misses no message that arrives now.
      if (plan.searched !== undefined || plan.runs.length === 0) unseen = { ...cursor, offsets: plan.offsets }
      if (plan.runs.length > 0 || plan.searched?.isAtEnd === false) return true
      return cursor.ends?.every((end, partition) => plan.offsets[partition]! >= end) === true
    }
    if (isReadable()) return done(unseen)
    const end = (isOver: boolean) => {
      if (!isOver && !isReadable()) return
      cancel()
      unwatch()
      done(unseen)
    }
    const cancel = this.#options.clock.setTimer(Math.min(cursor.waitMs, WAIT_MS_MAX), () => end(true))
    const unwatch = this.watch(name, end)
  }

  /** Calls `onChange` after each change of the stream, and with true when the node stops. Returns a cancel function. */
  watch(name: string, onChange: (isOver: boolean) => void): () => void {
    const waiting = this.#waiting.get(name) ?? new Set()
    this.#waiting.set(name, waiting.add(onChange))
    return () => {
      if (waiting.delete(onChange) && waiting.size === 0) this.#waiting.delete(name)
    }
  }

  /** Wakes the stream's waiting readers. Call it when the stream has new messages or was deleted. */
  wake(name: string, isOver = false): void {
    for (const end of [...(this.#waiting.get(name) ?? [])]) end(isOver)
  }

  /** Ends all waits. */
  stop(): void {
    for (const name of [...this.#waiting.keys()]) this.wake(name, true)
  }

  async read(name: string, cursor: StreamCursor): Promise<StreamPage> {
    const plan = this.#plan(name, cursor)
    const { offsets, gap, sealed, searched, runs } = plan
    if (plan.isIncomplete) throw incomplete(name)
    if (cursor.key !== undefined && searched === undefined) return this.#readKey(name, cursor, cursor.key)
    if (gap !== undefined) return { offsets, ranges: [], gap }
    const bodies = await (sealed ? this.#bodies.sealed(sealed) : this.#bodies.logged(runs))
    const { messages, ranges, missing } = bodies
    if (searched !== undefined && messages.length === runs.length) {
      return { ...pageOf(offsets, bodies, searched), isAtEnd: searched.isAtEnd }
    }
    if (ranges.length > 0 || missing === undefined)
      return { ...pageOf(offsets, bodies), ...(searched && { isAtEnd: false }) }
    // Messages are missing. They may have been sealed or removed during the read, so plan again.
    const now = this.#plan(name, cursor)
    const isMoved = now.sealed?.segment.name !== sealed?.segment.name || now.offsets[missing[0]] !== missing[1]
    if (isMoved || now.gap !== undefined) return this.read(name, cursor)
    if (sealed !== undefined || bodies.isLost) return { offsets, ranges, gap: missing }
    throw messagesMissingError(name)
  }

  /** Returns the value of a key in a store, or null if the key has no value. */
  async storedValue(name: string, key: string): Promise<StoredValue | null> {
    const row = this.store(name).get(key)
    if (row === undefined) return null
    const { offset, index, position, timeMs, wallMs, expiresMs } = row
    const { messages, isLost } = await this.#bodies.logged([{ partition: 0, offset, count: 1, index, position }])
    if (messages[0] !== undefined) {
      const expiry = Number.isFinite(expiresMs) && { expiresMs: wallMs + expiresMs - timeMs }
      return { offset, wallMs, ...expiry, message: messages[0].message }
    }
    if (this.store(name).get(key)?.offset !== offset) return this.storedValue(name, key)
    if (!isLost) throw messagesMissingError(name)
    throw new MeshError('OffsetGone', `the value of the key '${key}' of '${name}' is lost; set or delete the key`)
  }

  store(name: string): NonNullable<ReturnType<Machine['streams']['storeOf']>> {
    const store = this.#machine.streams.storeOf(name)
    if (store !== undefined) return store
    if (this.#machine.streams.info(name) !== undefined) throw new MeshError('Precondition', notAStoreText(name))
    throw new MeshError('NotFound', streamNameProblem(name) ?? `there is no store '${name}'`)
  }

  #plan(name: string, cursor: StreamCursor): ReadPlan {
    const plan = this.#machine.streams.planRead(name, cursor, PAGE_BYTES_MAX, PAGE_MESSAGES_MAX)
    if (plan === undefined)
      throw this.#machine.streams.info(name) === undefined ? noSuchStreamError(name) : replaced(name)
    return plan
  }

  async #readKey(name: string, cursor: StreamCursor, key: string): Promise<StreamPage> {
    const machine = this.#machine
    const { maxKeys, partitions } = machine.streams.info(name)!
    if (maxKeys === undefined) throw new MeshError('Precondition', `the stream '${name}' does not keep keys`)
    const { offsets } = this.#plan(name, cursor)
    const { keyEnd, ends = [] } = cursor
    const [from = 0, { next } = { next: 0 }] = [offsets[0], partitions[0]]
    if (keyEnd !== undefined && keyEnd >= next) throw messagesMissingError(name)
    const end = Math.max(from, Math.min(keyEnd === undefined ? next : keyEnd + 1, ends[0] ?? next))
    const source = { machine, bodies: this.#bodies, segments: this.#options.segments() }
    const last = keyEnd ?? machine.streams.lastOffsetOf(name, key)
    const chain = await readChain(source, { stream: name, key, from, end, last })
    // During the read, the stream may have been replaced, or its messages sealed or removed.
    const now = this.#plan(name, cursor)
    if ('earlier' in chain) return { offsets, ranges: [], earlier: chain.earlier }
    if ('messages' in chain) {
      if (!chain.isWhole && now.gap !== undefined) return { offsets, ranges: [], gap: now.gap }
      return pageOf(offsets, chain, { partition: 0, end })
    }
    const location = machine.streams.placeOf(name, chain.lostUntil - 1)
    if (location === undefined || !(chain.isFinal || 'envelope' in location)) return this.#readKey(name, cursor, key)
    if (!chain.isFinal && !chain.isLost) throw messagesMissingError(name)
    return { offsets, ranges: [], gap: [0, from, Math.min(chain.lostUntil, end) - from] }
  }
}

/** Builds the answer to a read. `searched` lets the reader advance to `end`: no further message below it is wanted. */
function pageOf(
  offsets: readonly number[],
  { messages, ranges }: Bodies,
  searched?: { readonly partition: number; readonly end: number },
): StreamPage {
  const all: readonly OffsetRange[] =
    searched === undefined ? ranges : [...ranges, [searched.partition, searched.end, 0]]
  if (messages.length === 0) return { offsets, ranges: all }
  return { offsets, ranges: all, messages: joinParts(encodeDeliverFrame(0, 0, 0, messages)) }
}

export function noSuchStreamError(name: string): MeshError {
  return new MeshError('NotFound', noSuchStreamText(name))
}

function replaced(name: string): MeshError {
  return new MeshError('Precondition', replacedStreamText(name))
}

export function messagesMissingError(name: string): MeshError {
  return new MeshError('Overloaded', `this node lacks the next messages of the stream '${name}', and is fetching them`)
}

function incomplete(name: string): MeshError {
  return new MeshError(
    'OffsetGone',
    `'${name}' has forgotten deletions that the reader has not seen; start again from its beginning`,
  )
}
