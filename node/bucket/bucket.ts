/**
 * A node's work with the bucket (docs/internals/STORAGE.md): creates the parts, runs them once a second, and reports on
 * them. Without a bucket it does nothing. No error of the bucket is fatal, and no confirm waits for it.
 */

import { setMaxListeners } from 'node:events'
import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import {
  type BucketMember,
  type BucketMetrics,
  type BucketStatus,
  type BucketTask,
  bucketProblem,
  parseBucketUrl,
  type StoreCounts,
  type TaskProgress,
} from '../../wire/model/management/bucket.ts'
import type { BucketIdentity, OffloadedSegment, StreamSegment } from '../machine/index.ts'
import type { StreamSegments } from '../streams/segments.ts'
import { AccessMonitor } from './access.ts'
import { type CheckOptions, checkBucket, confirmLoss } from './checks/check.ts'
import { ObjectReferences } from './checks/references.ts'
import { Verdicts } from './checks/verdicts.ts'
import { Verifier } from './checks/verifier.ts'
import { verifyObject } from './checks/verify-object.ts'
import { claimBucket } from './claims/claim-bucket.ts'
import { Claimer } from './claims/claimer.ts'
import { Claims, storeForReads } from './claims/claims.ts'
import { findClaim } from './claims/folder.ts'
import { Notices } from './claims/notices.ts'
import type { BucketContext } from './context.ts'
import { countedStore } from './counted-store.ts'
import { Deleter, type DeleterOptions } from './deleter.ts'
import { Evictor, type EvictorOptions } from './evictor.ts'
import { BucketMembers, type BucketMembersOptions } from './members.ts'
import { ObjectReader } from './reader.ts'
import { asBucketError, BucketError, type ObjectStore } from './store.ts'
import { Tasks } from './tasks.ts'
import { OBJECTS_MAX, Uploader } from './uploader.ts'

export interface NodeBucketOptions
  extends Omit<BucketContext, 'store' | 'uniqueName' | 'signal'>,
    Pick<BucketMembersOptions, 'own' | 'others' | 'isConnected' | 'request'>,
    Pick<EvictorOptions, 'localBytes' | 'isDiskFull' | 'makeCheckpoint'>,
    Pick<DeleterOptions, 'leaderTimeMs'>,
    Pick<CheckOptions, 'catchUp'> {
  readonly openStore: ((name: string) => ObjectStore) | undefined
  readonly segments: StreamSegments
  readonly random: () => number
  /** Returns an unpredictable safe integer. */
  readonly generateNonce: () => number
  /** The leader's id. Undefined unless this node has caught up with a leader. */
  readonly leader: () => string | undefined
}

interface Periodic {
  check(): Promise<void>
}

export class NodeBucket {
  readonly reader: ObjectReader
  readonly members: BucketMembers
  readonly #options: NodeBucketOptions & CheckOptions
  readonly #claimer: Claimer
  readonly #uploader: Uploader
  readonly #evictor: Evictor
  readonly #deleter: Deleter
  readonly #tasks: Tasks
  readonly #counts: StoreCounts = { requests: 0, errors: 0, uploadedBytes: 0, downloadedBytes: 0 }
  readonly #busy = new Set<Periodic>()
  readonly #stop = new AbortController()
  /** Undefined until the cluster has a bucket. */
  #access: AccessMonitor | undefined
  /** The bucket's name and the path of the cluster's folder in it. A change of either resets the recorded problems. */
  #folder: string | undefined
  #opened: { readonly name: string; readonly store: ObjectStore } | undefined

  constructor(given: NodeBucketOptions) {
    const { generateNonce, isConnected, leader, others, own, segments } = given
    const { signal } = this.#stop
    // Lift the limit on listeners, since every running request listens to this signal.
    setMaxListeners(0, signal)
    const context = {
      ...given,
      signal,
      store: (name = given.machine.bucket.current?.name) => this.#storeOf(name),
      uniqueName: () => generateNonce().toString(36) + generateNonce().toString(36),
      onFatal: (error: unknown) => void (signal.aborted || given.onFatal(error)),
    }
    const claims = new Claims({ ...context, onStoreChanged: () => this.#onStoreChanged() })
    this.#claimer = new Claimer({
      ...context,
      claims,
      isLeader: () => leader() === own,
      confirmAgreement: () => this.members.confirmAgreement(),
    })
    const verdicts = new Verdicts({ ...context, claims })
    const verifier = new Verifier({ ...context, claims, verdicts })
    const isLocal = (segment: StreamSegment) => segments.pages.isLocal(segment)
    const options = {
      ...context,
      claims,
      notices: new Notices(context),
      verdicts,
      verifier,
      isLocal,
      pages: segments.pages,
      discard: (key: string) => this.#deleter.discard(key),
    }
    const followers = () => [own, ...others().filter(isConnected)].filter((id) => id !== leader()).sort()
    this.#options = options
    this.reader = new ObjectReader({
      ...options,
      store: () => storeForReads(context.store(), claims),
      onError: (segment, error) => verdicts.noteError(segment, error),
    })
    this.members = new BucketMembers({ ...options, report: () => this.#report() })
    this.#uploader = new Uploader({
      ...options,
      followers,
      members: this.members,
      hasAccess: () => this.#access?.allowsUploads ?? true,
    })
    this.#evictor = new Evictor(options)
    this.#deleter = new Deleter(options)
    this.#tasks = new Tasks(given.clock)
  }

  /** Starts the periodic work with the bucket, such as uploads, evictions and deletions. Call it once a second. */
  check(): void {
    const { claims, leader, machine, notices, own, propose, signal, uniqueName, verdicts } = this.#options
    const bucket = machine.bucket.current
    if (bucket === undefined || signal.aborted) return
    if (bucket.folder === '') {
      if (leader() === own) propose({ type: 'folderChosen', folder: uniqueName() })
      return
    }
    this.#followFolder()
    this.#access ??= this.#monitorAccess()
    this.#run(this.#access)
    this.#run(this.#evictor)
    this.#run(this.#options.verifier)
    // Run the remaining tasks only if this node has caught up with a leader. With an outdated state, it would upload
    // segments that are offloaded already.
    if (leader() === undefined) return
    this.#run(this.#claimer)
    if (claims.isOwner) this.#run(notices)
    this.#run(verdicts)
    this.#run(this.#uploader)
    this.#run(this.#deleter)
  }

  stop(): void {
    this.#stop.abort()
  }

  async status(): Promise<BucketStatus | null> {
    const { machine, notices } = this.#options
    const [usage, { borrowers }] = [machine.bucket.usage(), notices]
    if (usage === undefined) return null
    return { ...usage, members: await this.members.reports(), ...(borrowers.length > 0 && { borrowers }) }
  }

  runTask(id: string, task: BucketTask): Promise<TaskProgress> {
    return this.#tasks.poll(`${task.kind} ${id}`, () =>
      this.#perform(task).catch((error: unknown) => {
        throw error instanceof MeshError ? error : new MeshError('Precondition', asBucketError(error).message)
      }),
    )
  }

  /**
   * Verifies the object of a segment in a checkpoint that is being installed. `bucket` comes from that checkpoint,
   * since this node's current state may not know the bucket yet.
   */
  async verifyStaged(bucket: BucketIdentity, segment: OffloadedSegment): Promise<BucketError | undefined> {
    const context = { ...this.#options, store: () => this.#storeOf(bucket.name) }
    try {
      if (bucket.claim !== undefined) await findClaim(context, bucket)
      await verifyObject(context, segment, 'checksums')
      return undefined
    } catch (error) {
      return asBucketError(error)
    }
  }

  references(): ObjectReferences {
    return new ObjectReferences({ ...this.#options, reader: this.reader })
  }

  metrics(): BucketMetrics | undefined {
    const usage = this.#options.machine.bucket.usage()
    if (usage === undefined) return undefined
    const { problem, ...own } = this.#report()
    return { ...usage, ...this.#counts, ...own, objectsMax: OBJECTS_MAX, isUsable: problem === undefined }
  }

  /** Warnings about the bucket. The readiness probe shows them to anybody, so they name no store and no key. */
  warnings(): string[] {
    const borrowed = this.#options.machine.bucket.current?.totals.borrowed
    if (borrowed === undefined) return []
    const { problem, damaged } = this.#report()
    return [
      problem !== undefined && 'work with the bucket fails on this node: see meshmq bucket status',
      damaged > 0 &&
        `${counted(damaged, 'object in the bucket is', 'objects in the bucket are')} missing or damaged: see meshmq bucket check`,
      borrowed > 0 &&
        `${counted(borrowed, 'object is', 'objects are')} still to be copied from the folder of the cluster that was backed up or copied`,
      this.#uploader.isAtLimit && `the bucket has the limit of ${OBJECTS_MAX} objects, so further segments stay local`,
    ].filter((each) => each !== false)
  }

  async #perform(task: BucketTask): Promise<unknown> {
    if (task.kind === 'testAccess') return await this.#testAccess(task)
    if (this.#options.machine.bucket.current === undefined)
      throw new MeshError('Precondition', 'the cluster has no bucket: see meshmq bucket set')
    return await (task.kind === 'check' ? checkBucket(this.#options, task) : confirmLoss(this.#options, task.key))
  }

  async #testAccess({
    url,
    claims,
    acceptMissing = false,
  }: Extract<BucketTask, { kind: 'testAccess' }>): Promise<unknown> {
    const { current } = this.#options.machine.bucket
    const problem = bucketProblem(url)
    if (problem !== undefined) throw new MeshError('Validation', problem)
    // Test the bucket on all members. If the cluster already has objects, a minority may be down, since a bucket outage
    // may have stopped those members. Skipping them is safe: a member with a wrong endpoint will not find the cluster's
    // ownership marker, and so harms no object.
    await this.members.test(url, Boolean(current?.totals.objects))
    return claims ? await claimBucket(this.#options, parseBucketUrl(url)!, acceptMissing) : undefined
  }

  #onStoreChanged(): void {
    this.#access?.doubt()
    this.#options.verifier.searchSoon()
    for (const { failures } of this.#workers) failures.clear()
  }

  #report(): Pick<BucketMember, 'problem'> & Pick<BucketMetrics, 'localBytes' | 'damaged'> {
    const { claims, machine, verdicts } = this.#options
    this.#followFolder()
    const problem =
      this.#access?.problem ?? claims.problem ?? this.#workers.map(({ failures }) => failures.problem).find(Boolean)
    const damaged = machine.bucket.current === undefined ? 0 : verdicts.damagedCount
    return { ...(problem !== undefined && { problem }), localBytes: this.#evictor.localBytes, damaged }
  }

  get #workers(): readonly (Uploader | Evictor | Deleter | Verifier | Notices)[] {
    return [this.#uploader, this.#evictor, this.#deleter, this.#options.verifier, this.#options.notices]
  }

  /** Clears recorded errors when the cluster's bucket folder changes. Also starts the daily verification once. */
  #followFolder(): void {
    const { claims, machine, onFatal, random, verifier } = this.#options
    const bucket = machine.bucket.current
    const folder = bucket?.folder ? `${bucket.name} ${bucket.path}` : undefined
    if (folder === undefined || folder === this.#folder) return
    if (this.#folder === undefined) verifier.runPasses(random()).catch(onFatal)
    this.#folder = folder
    this.#access = undefined
    claims.reset()
    for (const { failures } of this.#workers) failures.clear()
  }

  #monitorAccess(): AccessMonitor {
    return new AccessMonitor(this.#options, () => {
      for (const { failures } of this.#workers) failures.clear()
    })
  }

  #run(part: Periodic): void {
    if (this.#busy.has(part)) return
    this.#busy.add(part)
    part.check().then(() => this.#busy.delete(part), this.#options.onFatal)
  }

  #storeOf(name: string | undefined): ObjectStore {
    const { openStore } = this.#options
    if (name === undefined || openStore === undefined) throw new BucketError('this node has no object store')
    if (this.#opened?.name !== name)
      this.#opened = { name, store: countedStore(openStore(name), this.#counts, () => this.#access?.doubt()) }
    return this.#opened.store
  }
}
