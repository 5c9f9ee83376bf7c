/**
 * Opens a node's data directory, and decides what to do about damage. The store is opened first, because it holds the
 * lock and the identity. The log is next, and reports damage before it truncates anything. Last, log and checkpoint are
 * reconciled.
 *
 * If the node may have lost synced data, this is marked durably before anything is truncated or reset. The node is then
 * in doubt: the cluster does not rely on its past votes and acknowledgements. If it is the only voter, no other node
 * holds its data. So a start with real damage is refused, and the operator decides (repair.ts).
 *
 * A store that is damaged as a whole is quarantined and counts as lost. If the configuration names no other member,
 * this too is left to the operator.
 *
 * NB: if the store is an older copy of itself, this is noticed only where its checkpoint is too old for the log.
 */

import { join } from 'node:path'
import { decodeMembership, type Entry, type GroupId } from '../../raft/index.ts'
import { DamagedLogError, IdentityError, isSystemError, StorageFailedError } from './errors.ts'
import { ensureDirectory } from './files/directories.ts'
import type { Files } from './files/files.ts'
import { JournalFiles } from './journal-files.ts'
import { readLogIdentity, segmentNames } from './start/log-identity.ts'
import { quarantine } from './start/quarantine.ts'
import { findMismatch } from './start/reconcile.ts'
import type { RecoveryReport } from './start/recovery-report.ts'
import { isSoleVoter, newestMembership } from './start/sole-voter.ts'
import { readBoot, writeBoot } from './store/boot-counter.ts'
import { Checkpoints } from './store/checkpoints.ts'
import { type DoubtMark, Doubts } from './store/doubts.ts'
import { Identity, type IdentityOptions } from './store/identity.ts'
import { openSegmentManifest } from './store/segment-manifest.ts'
import type { Store } from './store/store.ts'
import { VerifiedStore } from './store/verified-store.ts'
import { StreamFiles } from './stream-files.ts'
import { Wal, type WalOptions } from './wal.ts'

export interface StorageOptions extends Pick<IdentityOptions, 'nodeId' | 'generateIncarnation' | 'wallNow'> {
  readonly files: Files
  /** The same file system, for the log. Default: `files`. */
  readonly logFiles?: Files
  /** The node's data directory; created if it is missing. */
  readonly dataDir: string
  /** Opens the key-value store in `directory`. Throws IdentityError or StorageFailedError. */
  readonly openStore: (directory: string) => Promise<Store>
  readonly group: GroupId
  /**
   * Whether the configuration lists this node as the only member. If so, a damaged store is quarantined only with
   * `acceptLoss`. The node also counts as the only voter, unless the log or the checkpoint lists the voters.
   */
  readonly alone: boolean
  readonly clock: WalOptions['clock']
  /**
   * Set by a repair to accept the loss of damaged data. A damaged directory then opens even if this node is the only
   * voter.
   */
  readonly acceptLoss?: boolean
  /** Set when a restore from a backup opens the directory to fill it, so an unfinished restore is no error. */
  readonly isRestore?: boolean
  readonly segmentBytes?: number
  readonly onSync?: (durationMs: number, bytes: number) => void
  readonly onFailure?: (error: StorageFailedError) => void
}

export interface NodeStorage {
  readonly identity: Identity
  readonly wal: Wal
  readonly checkpoints: Checkpoints
  readonly streams: StreamFiles
  readonly journal: JournalFiles
  /** The boot id of this start; higher than those of all earlier starts. */
  readonly bootId: number
  /** The boot id of the previous start, as recorded in the directory; 0 on the first start. */
  readonly previousBootId: number
  /**
   * Called when the cluster has recorded a boot id for this node that is higher than the current one. Resolves with a
   * new boot id above `bootId`, once that is durable. Rejects with StorageFailedError.
   */
  raiseBootId(bootId: number): Promise<number>
  /** Damage that this start found in the log. */
  readonly report: RecoveryReport
  /** The durable mark that this node may have lost synced data (is "in doubt"). Undefined if there is none. */
  readonly doubt: DoubtMark | undefined
  /**
   * Durably marks this node as in doubt, when other nodes have proved that it has lost synced data. Resolves with the
   * number that identifies the mark. Rejects with StorageFailedError.
   */
  raiseDoubt(reason: string): Promise<number>
  /** Deletes the mark that this node may have lost synced data, but only if the current mark has this number. */
  clearDoubt(number: number): Promise<void>
  freeBytes(): Promise<number>
  /** The bytes written to the log, checkpoints and stream segments since the start, not rounded up to disk blocks. */
  writtenBytes(): number
  close(): Promise<void>
}

export function storagePlaces(dataDir: string): Readonly<Record<'store' | 'log' | 'streams', string>> {
  return { store: join(dataDir, 'store'), log: join(dataDir, 'wal'), streams: join(dataDir, 'streams') }
}

/** A data directory has a folder of this name until its restore is complete. */
export const RESTORING = 'restoring'

/** Throws IdentityError unless `dataDir` is a node's data directory with no unfinished restore. */
export async function checkDataDirectory(files: Files, dataDir: string): Promise<void> {
  const names = await files.list(dataDir)
  checkRestored(dataDir, names)
  if (!names.includes('store') && !names.includes('wal')) {
    throw new IdentityError('IdentityMissing', `${dataDir} is not the data directory of a node`)
  }
}

/** A node that started on a directory with an unfinished restore would bootstrap an empty cluster. */
function checkRestored(dataDir: string, names: readonly string[]): void {
  if (!names.includes(RESTORING)) return
  const advice = "wait for it, or run 'meshmq restore' again if it was interrupted"
  throw new IdentityError('RestoreUnfinished', `the restore of ${dataDir} is not complete: ${advice}`)
}

/**
 * Opens a node's data directory and recovers its store, checkpoint and log. Throws DamagedLogError, IdentityError or
 * StorageFailedError, each of which says what is wrong with which file.
 */
export async function openStorage(options: StorageOptions): Promise<NodeStorage> {
  const { dataDir, files, isRestore } = options
  // Ignore a failure to list the directory: either it does not exist yet, or opening it fails with a clearer error.
  const names: readonly string[] = await files.list(dataDir).catch(() => [])
  if (!isRestore) checkRestored(dataDir, names)
  const streams = new StreamFiles(files, storagePlaces(dataDir).streams, names.includes('streams'))
  try {
    return await openOrQuarantine(options, streams)
  } catch (cause) {
    throw isSystemError(cause)
      ? new StorageFailedError(`the data directory ${dataDir} cannot be opened`, { cause })
      : cause
  }
}

async function openOrQuarantine(options: StorageOptions, streams: StreamFiles): Promise<NodeStorage> {
  const { acceptLoss, alone, dataDir, files, wallNow } = options
  try {
    return await openParts(options, streams, 'the store was gone')
  } catch (error) {
    if (!isStoreDamaged(error) || (alone && acceptLoss !== true)) throw error
    const lost = await quarantine(files, dataDir, wallNow(), ['store'])
    return openParts(options, streams, `the store was damaged: it was moved to ${lost}`)
  }
}

/** Whether the error means that the key-value store is damaged as a whole. After such an error it is not left open. */
export function isStoreDamaged(error: unknown): boolean {
  return error instanceof IdentityError && error.code === 'StoreDamaged'
}

/**
 * Opens the store, then the checkpoint and the log. If the store turns out to be lost, the node is marked as in doubt,
 * with `loss` as the reason.
 */
async function openParts(options: StorageOptions, streams: StreamFiles, loss: string): Promise<NodeStorage> {
  const store = await openStore(options)
  try {
    return await new Opening(options, store, loss).run(streams)
  } catch (error) {
    await store.close()
    throw error
  }
}

/**
 * Opens the node's key-value store, wrapped in `VerifiedStore`, which detects lost keys with a table of contents. All
 * other code opens the store through this function.
 */
export async function openStore(options: Pick<StorageOptions, 'openStore' | 'dataDir'>): Promise<Store> {
  const store = await options.openStore(storagePlaces(options.dataDir).store)
  try {
    return await VerifiedStore.open(store)
  } catch (error) {
    await store.close()
    throw error
  }
}

/**
 * Opens the log that belongs to this identity and checkpoint. If recovery finds damage or a torn write, it calls
 * `onDoubt` before it changes anything; if that throws, nothing is changed.
 */
export async function openLog(
  options: Pick<
    StorageOptions,
    'files' | 'logFiles' | 'dataDir' | 'group' | 'clock' | 'segmentBytes' | 'onSync' | 'onFailure'
  >,
  store: Store,
  { nodeId, incarnation, logBegun }: Identity,
  { current }: Checkpoints,
  onDoubt: (report: RecoveryReport) => Promise<void>,
): Promise<Wal> {
  const { files, dataDir, group, clock, segmentBytes, onSync, onFailure } = options
  return Wal.open({
    files: options.logFiles ?? files,
    clock,
    directory: storagePlaces(dataDir).log,
    identity: { nodeId, incarnation },
    mustExist: logBegun,
    manifest: await openSegmentManifest(store),
    onDoubt,
    ...(current && { checkpoint: { group, mark: current.mark } }),
    ...(segmentBytes !== undefined && { segmentBytes }),
    ...(onSync && { onSync }),
    ...(onFailure && { onFailure }),
  })
}

class Opening {
  readonly #options: StorageOptions
  readonly #store: Store
  readonly #loss: string
  readonly #logDirectory: string
  #identity!: Identity
  #doubts!: Doubts
  #checkpoints!: Checkpoints
  #previousBootId = 0
  /**
   * The highest number used so far as a boot id or to identify a possible data loss (a doubt). Boot ids and doubts
   * share one counter.
   */
  #highest = 0
  #lastWrite: Promise<void> = Promise.resolve()

  constructor(options: StorageOptions, store: Store, loss: string) {
    this.#options = options
    this.#store = store
    this.#loss = loss
    this.#logDirectory = storagePlaces(options.dataDir).log
  }

  async run(streams: StreamFiles): Promise<NodeStorage> {
    const { clock } = this.#options
    this.#doubts = await Doubts.open(this.#store)
    this.#checkpoints = await Checkpoints.open(this.#store, clock)
    this.#identity = await this.#openIdentity()
    const onDamage = (report: RecoveryReport) => this.#onDamage(report)
    const wal = await openLog(this.#options, this.#store, this.#identity, this.#checkpoints, onDamage)
    try {
      await this.#reconcile(wal)
      await this.#identity.markLogBegun()
      await this.#checkCluster()
    } catch (error) {
      await wal.close()
      throw error
    }
    return this.#opened(wal, streams)
  }

  #opened(wal: Wal, streams: StreamFiles): NodeStorage {
    const { files, dataDir } = this.#options
    const store = this.#store
    const doubts = this.#doubts
    const identity = this.#identity
    return {
      identity,
      wal,
      checkpoints: this.#checkpoints,
      streams,
      journal: new JournalFiles(files, join(dataDir, 'journal')),
      bootId: identity.bootId,
      previousBootId: this.#previousBootId,
      report: wal.report,
      get doubt() {
        return doubts.mark
      },
      raiseBootId: (bootId) => this.#raiseBootId(bootId),
      raiseDoubt: (reason) => this.#raiseLater(reason),
      clearDoubt: (number) => doubts.clear(number),
      freeBytes: () => files.freeBytes(dataDir),
      writtenBytes: () => wal.writtenBytes + this.#checkpoints.writtenBytes + streams.writtenBytes,
      close: async () => {
        await streams.close()
        await wal.close()
        // The store is closed last because it holds the lock: no other process may open the log before the log is
        // closed.
        await store.close()
      },
    }
  }

  async #openIdentity(): Promise<Identity> {
    const { files, dataDir, nodeId, generateIncarnation, wallNow } = this.#options
    await ensureDirectory(files, this.#logDirectory)
    const lastBoot = await readBoot(files, dataDir)
    const identity = await Identity.open({
      store: this.#store,
      nodeId,
      generateIncarnation,
      wallNow: () => Math.max(wallNow(), lastBoot + 1),
      logExists: (await segmentNames(files, this.#logDirectory)).length > 0,
      readLogIdentity: () => readLogIdentity(files, this.#logDirectory),
    })
    const { origin, bootId } = identity
    this.#highest = bootId
    this.#previousBootId = Math.max(lastBoot, identity.previousBootId)
    await writeBoot(files, dataDir, bootId)
    const isRebuilt = origin === 'missing' || origin === 'damaged'
    if (!isRebuilt && !this.#doubts.isDamaged) {
      await identity.begin()
      return identity
    }
    // The store has lost a record, which may have been this node's mark of possible data loss. To be safe, set that
    // mark.
    const what = origin === 'missing' ? this.#loss : 'a record of the store was damaged'
    await identity.begin((put) => this.#doubts.raise(this.#mark(bootId, what), [put]))
    return identity
  }

  /**
   * Handles damage that recovery found in the log: refuses the start of a sole voter, or marks the node as in doubt if
   * data may be lost. Called before the log is changed, so if this function throws, the log stays as it is.
   */
  async #onDamage(report: RecoveryReport): Promise<void> {
    const [damage] = report.damages
    if (damage !== undefined) this.#refuseIfAlone(report.membership, damage)
    if (!report.forgets) return
    // Record that this node belonged to a cluster, so that it never bootstraps another one. A log whose first entry is
    // damaged may look empty, as if there had never been a cluster.
    if (report.membership !== undefined || (damage !== undefined && this.#identity.rebuilt))
      await this.#identity.markFounded()
    const what = damage === undefined ? 'the end of the log was torn' : `${damage.file}: ${damage.what}`
    await this.#doubts.raise(this.#mark(this.#identity.bootId, what))
  }

  async #reconcile(wal: Wal): Promise<void> {
    const log = wal.group(this.#options.group)
    const recovered = log.recovered()
    const mismatch = findMismatch(recovered, this.#checkpoints.current)
    if (mismatch === undefined) return
    const { base, forgets, what } = mismatch
    if (forgets) {
      // The start of the log is gone, and so is the checkpoint that covered it. Record in the identity that the node
      // belonged to a cluster, since nothing else would show that.
      await this.#identity.markFounded()
      this.#refuseIfAlone(recovered.memberships.at(-1), { file: this.#logDirectory, offset: 0, what })
      await this.#doubts.raise(this.#mark(this.#identity.bootId, what))
    }
    await log.reset(base)
  }

  /**
   * Stores the checkpoint's cluster id in the identity, and throws if the identity has another one. A rebuilt identity
   * needs this, because the log may no longer hold its first entry, which has the cluster id.
   */
  async #checkCluster(): Promise<void> {
    const { current } = this.#checkpoints
    if (current !== undefined)
      await this.#identity.setClusterId(decodeMembership(current.mark.membership.data).clusterId)
  }

  #refuseIfAlone(
    logged: Entry | undefined,
    { file, offset, what }: { readonly file: string; readonly offset: number; readonly what: string },
  ): void {
    const { acceptLoss, alone } = this.#options
    const { nodeId, incarnation } = this.#identity
    const membership = newestMembership(logged, this.#checkpoints.current?.mark.membership)
    const isAlone = isSoleVoter({ id: nodeId, incarnation }, membership) ?? alone
    if (isAlone && acceptLoss !== true) throw new DamagedLogError(file, offset, what)
  }

  /**
   * Records durably that the running node may have lost synced data (a doubt). Resolves with the number that identifies
   * the doubt. The number is higher than that of any earlier doubt, and lower than any later boot id.
   */
  async #raiseLater(reason: string): Promise<number> {
    const number = Math.max(Math.floor(this.#options.wallNow()), this.#highest + 1)
    await this.#use(number)
    await this.#doubts.raise(this.#mark(number, reason))
    return number
  }

  async #raiseBootId(bootId: number): Promise<number> {
    const number = Math.max(bootId, this.#highest) + 1
    await this.#use(number)
    return number
  }

  /**
   * Writes `number` to the boot counter file, so that later starts use higher boot ids. Writes are serialized, since
   * all of them replace the same file.
   */
  #use(number: number): Promise<void> {
    const { files, dataDir } = this.#options
    this.#highest = number
    const written = this.#lastWrite.then(() => writeBoot(files, dataDir, number))
    this.#lastWrite = written.catch(() => {})
    return written
  }

  #mark(number: number, reason: string): DoubtMark {
    return { number, reason, at: Math.floor(this.#options.wallNow()) }
  }
}
