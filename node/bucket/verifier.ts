/**
 * Verifies objects, and remembers those that this node has found missing or damaged. That verdict loses nothing: it
 * raises an alarm, keeps the local file, and makes the uploader replace the object.
 */
import { pause } from '../base/clock.ts'
import { nextTurn } from '../base/time-slice.ts'
import { isOffloaded, type OffloadedSegment } from '../machine/index.ts'
import type { BucketContext } from './context.ts'
import { Failures } from './failures.ts'
import { blocksOf, ObjectTable, tableBytesOf } from './object-format.ts'
import { asBucketError, type BucketError } from './store.ts'

const REQUEST_BLOCKS = 32
export const FIRST_PASS_MS = 600_000
const PASS_INTERVAL_MS = 86_400_000
const OBJECT_PAUSE_MS = 100
/** So many unreadable objects are tried again before the next pass. A few suffice to keep the alarm raised. */
const UNREADABLE_MAX = 16

/** `ends` reads the table and the last block, which finds a missing, replaced or truncated object. */
export type Extent = 'ends' | 'full'

/** Reads the object from the store, not from the cache. Rejects with BucketError unless it is intact. */
export async function verifyObject(
  { clock, store, signal }: BucketContext,
  segment: OffloadedSegment,
  extent: Extent,
): Promise<void> {
  const [{ key }, blocks] = [segment.object, blocksOf(segment)]
  const table = new ObjectTable(segment, await store().get(key, 0, tableBytesOf(segment), signal))
  for (let first = extent === 'full' ? 0 : blocks - 1; first < blocks; first += REQUEST_BLOCKS) {
    const end = Math.min(blocks, first + REQUEST_BLOCKS)
    const [position, length] = table.range(first, end)
    const part = await store().get(key, position, length, signal)
    for (let block = first; block < end; block++) {
      table.decode(block, table.cut(block, part, position))
      await nextTurn(clock)
    }
  }
}

export class Verifier {
  readonly failures: Failures
  readonly #context: BucketContext
  /** The segment of each damaged object, by the object's key. */
  readonly #damaged = new Map<string, OffloadedSegment>()
  /** The same for objects that the store has refused to the daily pass, for example because they are archived. */
  readonly #unreadable = new Map<string, OffloadedSegment>()

  constructor(context: BucketContext) {
    this.#context = context
    this.failures = new Failures(context, 'an object in the bucket cannot be read')
  }

  /** The present rows of the segments with damaged objects, including those whose loss was accepted. */
  damaged(): OffloadedSegment[] {
    const segments: OffloadedSegment[] = []
    for (const [key, segment] of this.#damaged) {
      const current = this.current(segment)
      if (current === undefined) this.#damaged.delete(key)
      else segments.push(current)
    }
    return segments
  }

  /** Returns the segment's present row, if that still has the same object. */
  current({ name, object }: OffloadedSegment): OffloadedSegment | undefined {
    const segment = this.#context.machine.bucket.segment(name)
    return isOffloaded(segment) && segment.object.key === object.key ? segment : undefined
  }

  isDamaged({ object }: OffloadedSegment): boolean {
    return this.#damaged.has(object.key)
  }

  /** Call it with each error in reading the segment's object. */
  report(segment: OffloadedSegment, { isDamage, message }: BucketError): void {
    if (!isDamage || this.isDamaged(segment) || this.current(segment) === undefined) return
    const { key, isLost } = segment.object
    this.#damaged.set(key, segment)
    if (!isLost) this.#context.logger.error('an object in the bucket is missing or damaged', { key, problem: message })
  }

  /** Resolves with undefined if the object is intact. One that was found damaged is always read in full. */
  async verify(segment: OffloadedSegment, wanted: Extent): Promise<BucketError | undefined> {
    const extent = this.isDamaged(segment) ? 'full' : wanted
    const error = await verifyObject(this.#context, segment, extent).then(() => undefined, asBucketError)
    if (error !== undefined) this.report(segment, error)
    else if (extent === 'full') this.#damaged.delete(segment.object.key)
    return error
  }

  /** Tries the unreadable objects again. */
  async check(): Promise<void> {
    for (const [key, segment] of this.#unreadable) if (this.failures.mayTry(key)) await this.#visit(segment)
    this.failures.keep((key) => this.#unreadable.has(key))
  }

  async #visit(listed: OffloadedSegment): Promise<void> {
    const [segment, { key }] = [this.current(listed), listed.object]
    const error = segment === undefined || this.isDamaged(segment) ? undefined : await this.verify(segment, 'ends')
    if (error === undefined || error.isDamage) this.#unreadable.delete(key)
    else if (this.#unreadable.has(key) || this.#unreadable.size < UNREADABLE_MAX) {
      this.#unreadable.set(key, listed)
      this.failures.add(key, error)
    }
  }

  /** Verifies each object once a day. `start` is random, so that a node that restarts often still covers all. */
  async runPasses(start: number): Promise<void> {
    const { clock, machine, signal } = this.#context
    await pause(clock, FIRST_PASS_MS, signal)
    while (!signal.aborted) {
      const [segments, nextMs] = [machine.bucket.offloaded(), clock.now() + PASS_INTERVAL_MS]
      for (let i = 0; i < segments.length && !signal.aborted; i++) {
        await this.#visit(segments[(Math.floor(start * segments.length) + i) % segments.length]!)
        await pause(clock, OBJECT_PAUSE_MS, signal)
      }
      await pause(clock, Math.max(FIRST_PASS_MS, nextMs - clock.now()), signal)
    }
  }
}
