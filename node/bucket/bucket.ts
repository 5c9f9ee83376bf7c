/**
 * A node's work with the bucket (docs/internals/STORAGE.md): creates the parts, runs them once a second, and reports on
 * them. Without a bucket it does nothing. No error of the bucket is fatal, and no confirm waits for it.
 */
import { setMaxListeners } from 'node:events'
import { MeshError } from '../../wire/errors.ts'
import type {
  BucketMember,
  BucketMetrics,
  BucketStatus,
  BucketTask,
  StoreCounts,
  TaskProgress,
} from '../../wire/model/management/bucket.ts'
import type { OffloadedSegment, StreamSegment } from '../machine/index.ts'
import type { StreamSegments } from '../streams/segments.ts'
import { AccessMonitor } from './access.ts'
import { type CheckOptions, checkBucket, confirmLoss } from './check.ts'
import type { BucketContext } from './context.ts'
import { countedStore } from './counted-store.ts'
import { Deleter, type DeleterOptions } from './deleter.ts'
import { Evictor, type EvictorOptions } from './evictor.ts'
import { BucketMembers, type BucketMembersOptions } from './members.ts'
import { ObjectReader } from './reader.ts'
import { ObjectReferences } from './references.ts'
import { asBucketError, BucketError, type ObjectStore } from './store.ts'
import { Tasks } from './tasks.ts'
import { OBJECTS_MAX, Uploader } from './uploader.ts'
import { Verifier, verifyObject } from './verifier.ts'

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
  readonly #uploader: Uploader
  readonly #evictor: Evictor
  readonly #deleter: Deleter
  readonly #tasks: Tasks
  readonly #counts: StoreCounts = { requests: 0, errors: 0, uploadedBytes: 0, downloadedBytes: 0 }
  readonly #busy = new Set<Periodic>()
  readonly #stop = new AbortController()
  /** Undefined until the cluster has a bucket. */
  #access: AccessMonitor | undefined
  #opened: { readonly name: string; readonly store: ObjectStore } | undefined

  constructor(given: NodeBucketOptions) {
    const { generateNonce, isConnected, leader, others, own, segments } = given
    const { signal } = this.#stop
    // Each running request listens to the signal.
    setMaxListeners(0, signal)
    const context = {
      ...given,
      signal,
      store: (name = given.machine.bucket.current?.name) => this.#storeOf(name),
      uniqueName: () => generateNonce().toString(36) + generateNonce().toString(36),
      onFatal: (error: unknown) => void (signal.aborted || given.onFatal(error)),
    }
    const verifier = new Verifier(context)
    const isLocal = (segment: StreamSegment) => segments.pages.isLocal(segment)
    const options = {
      ...context,
      verifier,
      isLocal,
      pages: segments.pages,
      discard: (key: string) => this.#deleter.discard(key),
    }
    const followers = () => [own, ...others().filter(isConnected)].filter((id) => id !== leader()).sort()
    this.#options = options
    this.reader = new ObjectReader({ ...options, onError: (segment, error) => verifier.report(segment, error) })
    this.members = new BucketMembers({ ...options, report: () => this.#report() })
    this.#uploader = new Uploader({
      ...options,
      followers,
      members: this.members,
      hasAccess: () => this.#access?.problem === undefined,
    })
    this.#evictor = new Evictor(options)
    this.#deleter = new Deleter(options)
    this.#tasks = new Tasks(given.clock)
  }

  /** Call it once a second. */
  check(): void {
    const { leader, machine, own, propose, signal, uniqueName } = this.#options
    const bucket = machine.bucket.current
    if (bucket === undefined || signal.aborted) return
    if (bucket.folder === '') {
      if (leader() === own) propose({ type: 'folderChosen', folder: uniqueName() })
      return
    }
    this.#access ??= this.#start()
    this.#run(this.#access)
    this.#run(this.#evictor)
    this.#run(this.#options.verifier)
    // A node that lags would upload segments that are offloaded already.
    if (leader() === undefined) return
    this.#run(this.#uploader)
    this.#run(this.#deleter)
  }

  stop(): void {
    this.#stop.abort()
  }

  /** Null if the cluster has no bucket. */
  async status(): Promise<BucketStatus | null> {
    const usage = this.#options.machine.bucket.usage()
    return usage === undefined ? null : { ...usage, members: await this.members.reports() }
  }

  runTask(id: string, task: BucketTask): Promise<TaskProgress> {
    return this.#tasks.poll(`${task.kind} ${id}`, () =>
      this.#perform(task).catch((error: unknown) => {
        throw error instanceof MeshError ? error : new MeshError('Precondition', asBucketError(error).message)
      }),
    )
  }

  /** Verifies an object of a checkpoint that is being installed. The machine may not know that bucket yet. */
  verifyStaged(name: string, segment: OffloadedSegment): Promise<BucketError | undefined> {
    const context = { ...this.#options, store: () => this.#storeOf(name) }
    const isSuspect = segment.object.isLost || context.verifier.isDamaged(segment)
    return verifyObject(context, segment, isSuspect ? 'full' : 'ends').then(() => undefined, asBucketError)
  }

  /** Answers the questions of backups. */
  references(): ObjectReferences {
    return new ObjectReferences({ ...this.#options, reader: this.reader })
  }

  metrics(): BucketMetrics | undefined {
    const usage = this.#options.machine.bucket.usage()
    if (usage === undefined) return undefined
    const { problem, ...own } = this.#report()
    return { ...usage, ...this.#counts, ...own, objectsMax: OBJECTS_MAX, isUsable: problem === undefined }
  }

  /** The readiness probe shows these to anybody, so they name neither the store nor a key. */
  warnings(): string[] {
    const borrowed = this.#options.machine.bucket.current?.totals.borrowed
    if (borrowed === undefined) return []
    const { problem, damaged } = this.#report()
    return [
      problem !== undefined && 'work with the bucket fails on this node: see meshmq bucket status',
      damaged > 0 && `${damaged} objects in the bucket are missing or damaged: see meshmq bucket check`,
      borrowed > 0 && `${borrowed} objects are still to be copied from the folder of the cluster that was backed up`,
      this.#uploader.isAtLimit && `the bucket has the limit of ${OBJECTS_MAX} objects, so further segments stay local`,
    ].filter((each) => each !== false)
  }

  async #perform(task: BucketTask): Promise<unknown> {
    if (task.kind === 'testAccess') return await this.members.test(task.url)
    if (this.#options.machine.bucket.current === undefined)
      throw new MeshError('Precondition', 'the cluster has no bucket: see meshmq bucket set')
    return await (task.kind === 'check' ? checkBucket(this.#options, task) : confirmLoss(this.#options, task.key))
  }

  #report(): Pick<BucketMember, 'problem'> & Pick<BucketMetrics, 'localBytes' | 'damaged'> {
    const problem = this.#access?.problem ?? this.#workers.map(({ failures }) => failures.problem).find(Boolean)
    const damaged = this.#options.verifier.damaged().filter(({ object }) => !object.isLost).length
    return { ...(problem !== undefined && { problem }), localBytes: this.#evictor.localBytes, damaged }
  }

  get #workers(): readonly (Uploader | Evictor | Deleter | Verifier)[] {
    return [this.#uploader, this.#evictor, this.#deleter, this.#options.verifier]
  }

  #start(): AccessMonitor {
    const { onFatal, random, verifier } = this.#options
    verifier.runPasses(random()).catch(onFatal)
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
