/**
 * Decides which segments this node uploads: closed segments without an object, those whose object belongs to another
 * cluster, and those whose object is damaged.
 *
 * Each segment has its own order of the members, with the leader last. The first member uploads the segment at once.
 * Each later member takes over after a further delay. So a member without access to the bucket blocks nothing. Two
 * uploads of one segment are harmless.
 */
import { crc32 } from '../base/checksum.ts'
import { inSlices } from '../base/time-slice.ts'
import { isOffloaded, type OffloadedSegment, PAGE_BYTES, type StreamSegment } from '../machine/index.ts'
import { findFormerObject } from './checks/former-object.ts'
import type { Verdicts } from './checks/verdicts.ts'
import type { Verifier } from './checks/verifier.ts'
import { Failures } from './failures.ts'
import type { BucketMembers } from './members.ts'
import { asBucketError } from './store.ts'
import { copyObject, encodeObject, type UploadOptions, upload } from './upload.ts'

/** Uploads stop at this many live objects or pending deletions, because every checkpoint lists all of them. */
export const OBJECTS_MAX = 200_000
/** The last segment of a partition counts as closed when it has not grown for this long. */
export const IDLE_SEGMENT_MS = 3_600_000
const TAKEOVER_MS = 10_000
/** The size limit of all concurrent uploads, since objects are built in memory. A larger segment is uploaded alone. */
const RUNNING_BYTES_MAX = 128 * 1024 * 1024
const RUNNING_MAX = 4

export interface UploaderOptions extends UploadOptions {
  readonly own: string
  /**
   * Returns the sorted ids of the followers that this node can reach. That includes this node, unless it is the leader.
   */
  readonly followers: () => readonly string[]
  readonly isLocal: (segment: StreamSegment) => boolean
  /** Whether this node's last test of the bucket has succeeded. */
  readonly hasAccess: () => boolean
  readonly members: Pick<BucketMembers, 'confirmAgreement'>
  readonly verdicts: Verdicts
  readonly verifier: Verifier
}

export class Uploader {
  readonly failures: Failures
  readonly #options: UploaderOptions
  /** The segments that cannot be uploaded because pages are missing. They do not count as object store failures. */
  readonly #incomplete: Failures
  /** The times at which each segment became idle, and became due for upload. Both are reset when the segment grows. */
  readonly #idleSince = new WeakMap<StreamSegment, number>()
  readonly #dueSince = new WeakMap<StreamSegment, number>()
  /** The segments to upload. The next upload takes the last one. */
  #queue: StreamSegment[] = []
  readonly #running = new Set<string>()
  #runningBytes = 0

  constructor(options: UploaderOptions) {
    this.#options = options
    this.failures = new Failures(options, 'a segment cannot be uploaded to the bucket')
    this.#incomplete = new Failures(options, 'a segment is incomplete, and cannot be uploaded')
  }

  get isAtLimit(): boolean {
    const { totals, deletions } = this.#options.machine.bucket.current!
    return Math.max(totals.objects, deletions.size) >= OBJECTS_MAX
  }

  /** Rebuilds the queue of segments that this node should upload, and starts the next uploads. */
  async check(): Promise<void> {
    const { clock, isLocal, machine, own, verdicts } = this.#options
    const followers = this.#options.followers()
    const pending = new Set<string>()
    const [assigned, overdue, damaged]: [StreamSegment[], StreamSegment[], StreamSegment[]] = [[], [], []]
    const plan = (segment: StreamSegment, first: StreamSegment[]) => {
      const position = followers.indexOf(own)
      const rank = position < 0 ? followers.length : (position + crc32(Buffer.from(segment.name))) % followers.length
      pending.add(segment.name)
      if (rank === 0) first.push(segment)
      else if (this.#ageIn(this.#dueSince, segment) >= rank * TAKEOVER_MS) overdue.push(segment)
    }
    await inSlices(clock, this.#due(), (segment) => plan(segment, assigned))
    await inSlices(clock, verdicts.faultyKeys(), (key) => {
      const segment = machine.bucket.segmentOf(key)
      if (segment === undefined || (segment.object.isLost && !isLocal(segment))) return
      if (segment.object.isDamaged) return plan(segment, damaged)
      // The damage is not replicated yet. Repair the object on this node at once, since it may be the only member that
      // knows of the damage or has a copy.
      pending.add(segment.name)
      damaged.push(segment)
    })
    for (const failures of [this.failures, this.#incomplete]) failures.keep((name) => pending.has(name))
    // A segment is overdue if the member that should upload it has not done so in time. That member may only be slow,
    // and works oldest first. So this node takes the overdue segments newest first.
    this.#queue = [...overdue.reverse(), ...assigned, ...damaged]
    this.#beginNext()
  }

  #due(): StreamSegment[] {
    const { bucket } = this.#options.machine
    const current = bucket.current!
    const closed = (this.isAtLimit ? [] : [...bucket.unoffloaded()])
      .filter(({ segment, isLast }) => !isLast || this.#ageIn(this.#idleSince, segment) >= IDLE_SEGMENT_MS)
      .map(({ segment }) => segment)
      .sort((a, b) => b.index - a.index)
    if (current.totals.borrowed === 0) return closed
    return [
      ...bucket
        .offloaded()
        .filter(({ object }) => current.isBorrowed(object))
        .reverse(),
      ...closed,
    ]
  }

  #ageIn(since: WeakMap<StreamSegment, number>, segment: StreamSegment): number {
    const nowMs = this.#options.clock.now()
    return nowMs - since.getOrInsert(segment, nowMs)
  }

  #beginNext(): void {
    const { claims, hasAccess, isLocal, machine, onFatal, signal } = this.#options
    if (!hasAccess() || !claims.isOwner || signal.aborted) return
    while (this.#queue.length > 0 && this.#running.size < RUNNING_MAX) {
      const segment = this.#queue.at(-1)!
      const [{ name }, bytes] = [segment, segment.pages * PAGE_BYTES]
      if (this.#running.size > 0 && this.#runningBytes + bytes > RUNNING_BYTES_MAX) return
      this.#queue.pop()
      if (machine.bucket.segment(name) !== segment || this.#running.has(name) || !this.failures.mayTry(name)) continue
      // A segment that could not be uploaded because of missing pages waits for its backoff. It need not wait if its
      // object belongs to another cluster and an operator has accepted that object's loss.
      if (!this.#incomplete.mayTry(name) && !this.#isLostAndBorrowed(segment)) continue
      if (segment.object === undefined && (this.isAtLimit || !isLocal(segment))) continue
      this.#running.add(name)
      this.#runningBytes += bytes
      this.#run(segment)
        .catch((error: unknown) => this.failures.add(name, asBucketError(error)))
        .then(() => {
          this.#running.delete(name)
          this.#runningBytes -= bytes
          this.#beginNext()
        })
        .catch(onFatal)
    }
  }

  async #run(segment: StreamSegment): Promise<void> {
    const options = this.#options
    if (!isOffloaded(segment)) {
      const parts = await encodeObject(options, segment).catch(asBucketError)
      return Array.isArray(parts) ? await upload(options, segment, parts) : this.#incomplete.add(segment.name, parts)
    }
    if (options.verdicts.isFaulty(segment)) return await this.#repair(segment)
    if (!options.machine.bucket.current!.isBorrowed(segment.object)) return
    await copyObject(options, segment).catch(async (error: unknown) => {
      if (asBucketError(error).isDamage) await options.verifier.verify(segment, 'full')
      throw error
    })
  }

  async #repair(segment: OffloadedSegment): Promise<void> {
    const options = this.#options
    const { claims, members, verdicts, verifier } = options
    // Before repairing the object, check that it is still damaged. The object store may have given a wrong answer, or
    // an operator may have restored the object.
    const error = await verifier.verify(segment, 'full')
    if (error === undefined) return await verdicts.record()
    if (!error.isDamage) throw error
    const former = await findFormerObject(options, segment)
    if (former !== undefined) return await copyObject(options, segment, former)
    const parts = await encodeObject(options, segment).catch(asBucketError)
    if (Array.isArray(parts)) {
      await claims.confirmOwner()
      await members.confirmAgreement()
      await upload(options, segment, parts)
    } else if (this.#isLostAndBorrowed(segment)) await copyObject(options, segment)
    else this.#incomplete.add(segment.name, parts)
  }

  #isLostAndBorrowed({ object }: StreamSegment): boolean {
    return object?.isLost === true && this.#options.machine.bucket.current!.isBorrowed(object)
  }
}
