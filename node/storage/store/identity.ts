/**
 * The identity of a data directory: node id, data incarnation, cluster id, and boot id. It is one record in the node's
 * store. The record is replaced as a whole, so that a crash leaves the old one or the new one.
 *
 * Every segment of the log repeats node id and incarnation. If the record is gone or damaged, it is rebuilt from the
 * segments. Everything else in the store is then lost, so the caller must raise a doubt together with it.
 *
 * Nothing is guessed. A directory that belongs to another node, or whose owner is unknown, is refused (trap 19), and
 * the operator decides.
 */
import { type Incarnation, invariant, type NodeId } from '../../../raft/index.ts'
import { IdentityError } from '../errors.ts'
import type { LogIdentity } from '../log/segment.ts'
import { DamagedValueError, type Store, type StoreChange } from './store.ts'
import { readRecord, recordPut } from './store-record.ts'

const KEY = 'identity'
const FORMAT = 2

export interface IdentityOptions {
  readonly store: Store
  readonly nodeId: NodeId
  /** Whether the directory has log segments. If so, a missing identity record was lost, and the node is not new. */
  readonly logExists: boolean
  /**
   * Reads node id and incarnation from the log's segment headers, or undefined if they name none. Called only when the
   * identity record in the store is gone or damaged.
   */
  readonly readLogIdentity: () => Promise<LogIdentity | undefined>
  readonly generateIncarnation: () => Incarnation
  /** Returns the time of the wall clock in milliseconds, which is the lower bound for the new boot id. */
  readonly wallNow: () => number
}

export interface IdentityRecord {
  readonly nodeId: NodeId
  readonly incarnation: Incarnation
  /** The id of the node's cluster. It comes from the log's first entry, and is absent until that is known. */
  readonly clusterId?: string
  /** Set when the identity was rebuilt from the log's segment headers, which have only node id and incarnation. */
  readonly rebuilt?: true
  /** Set when the directory belonged to a cluster whose id is lost and cannot be recovered. */
  readonly founded?: true
  /**
   * Set once a committed membership has listed this node with this data directory. An uncommitted membership is not
   * enough, since it may never be committed.
   */
  readonly joined?: true
  /** Whether the write-ahead log has ever been opened. If so, a missing log counts as damage. */
  readonly logBegun: boolean
  readonly bootId: number
}

/**
 * Where the identity came from: read from the store, generated for a new directory, or rebuilt from the log because the
 * store's record was `missing` or `damaged`.
 */
export type IdentityOrigin = 'stored' | 'generated' | 'missing' | 'damaged'

export class Identity {
  readonly origin: IdentityOrigin
  /** The boot id of the previous start, or 0 if none is recorded. */
  readonly previousBootId: number
  readonly #store: Store
  #record: IdentityRecord
  /** The latest write of the identity record. Each write waits for the previous write, so that no change is lost. */
  #lastWrite: Promise<void> = Promise.resolve()

  private constructor(store: Store, record: IdentityRecord, origin: IdentityOrigin, previousBootId: number) {
    this.previousBootId = previousBootId
    this.#store = store
    this.#record = record
    this.origin = origin
  }

  /**
   * Reads, rebuilds or generates the directory's identity, and picks this start's boot id. Nothing is written until
   * `begin` is called. Throws IdentityError, or the errors of the store.
   */
  static async open(options: IdentityOptions): Promise<Identity> {
    const { store, nodeId, wallNow } = options
    const { origin, record } = await findRecord(options)
    if (record.nodeId !== nodeId) {
      const whose = `the data directory belongs to node ${record.nodeId}, not to ${nodeId}`
      throw new IdentityError('ForeignDirectory', whose)
    }
    // The boot id is at least the wall clock's time, so that it increases even after the stored counter was lost.
    const bootId = Math.max(record.bootId + 1, Math.floor(wallNow()))
    invariant(Number.isSafeInteger(bootId), 'boot ids are exact integers')
    return new Identity(store, { ...record, bootId }, origin, record.bootId)
  }

  get nodeId(): NodeId {
    return this.#record.nodeId
  }

  /** Identifies the contents of this data directory. After the directory was emptied, it gets another incarnation. */
  get incarnation(): Incarnation {
    return this.#record.incarnation
  }

  get clusterId(): string | undefined {
    return this.#record.clusterId
  }

  /** Whether the directory was part of a cluster, even if the cluster id is lost. */
  get founded(): boolean {
    return this.#record.clusterId !== undefined || this.#record.founded === true
  }

  /** Whether the node was a member of its cluster once. It may still be one. */
  get joined(): boolean {
    return this.#record.joined === true
  }

  /**
   * Whether the identity record was ever lost and rebuilt from the log. If so, the node may have belonged to a cluster
   * even though it has no cluster id.
   */
  get rebuilt(): boolean {
    return this.#record.rebuilt === true
  }

  get logBegun(): boolean {
    return this.#record.logBegun
  }

  /** The boot id of this start, higher than all earlier ones. Use it only after `begin` has made it durable. */
  get bootId(): number {
    return this.#record.bootId
  }

  /**
   * Stores the identity with this start's boot id. A caller may pass its own `write` to store other keys in the same
   * durable write.
   */
  async begin(
    write = (put: readonly [string, Uint8Array]): Promise<void> => this.#store.write({ puts: [put] }),
  ): Promise<void> {
    await write(recordPut(KEY, FORMAT, this.#record))
  }

  /** Throws IdentityError if the data directory has another cluster id. */
  async setClusterId(clusterId: string): Promise<void> {
    await this.#replace((record) => {
      if (record.clusterId !== undefined && record.clusterId !== clusterId) {
        const known = `the data directory belongs to cluster ${record.clusterId}, not to ${clusterId}`
        throw new IdentityError('ForeignDirectory', known)
      }
      return record.clusterId === clusterId ? record : { ...record, clusterId }
    })
  }

  async markJoined(): Promise<void> {
    await this.#replace((record) => (record.joined ? record : { ...record, joined: true }))
  }

  /** Persists that the directory belongs to a cluster, so that it bootstraps no other even if its log is lost. */
  async markFounded(): Promise<void> {
    await this.#replace((record) => (this.founded ? record : { ...record, founded: true }))
  }

  async markLogBegun(): Promise<void> {
    await this.#replace((record) => (record.logBegun ? record : { ...record, logBegun: true }))
  }

  #replace(change: (record: IdentityRecord) => IdentityRecord): Promise<void> {
    const write = this.#lastWrite.then(async () => {
      const record = change(this.#record)
      if (record === this.#record) return
      const stored: StoreChange = { puts: [recordPut(KEY, FORMAT, record)] }
      await this.#store.write(stored)
      this.#record = record
    })
    this.#lastWrite = write.catch(() => {})
    return write
  }
}

export async function storedIdentity(store: Store): Promise<IdentityRecord | 'damaged' | undefined> {
  try {
    return await readRecord<IdentityRecord>(store, KEY, FORMAT)
  } catch (error) {
    if (error instanceof DamagedValueError) return 'damaged'
    throw error
  }
}

async function findRecord(options: IdentityOptions): Promise<{ record: IdentityRecord; origin: IdentityOrigin }> {
  const { store, nodeId, logExists, generateIncarnation } = options
  const stored = await storedIdentity(store)
  if (stored !== undefined && stored !== 'damaged') return { record: stored, origin: 'stored' }
  const origin = stored ?? 'missing'
  if (origin === 'missing' && !logExists) {
    return { record: { nodeId, incarnation: generateIncarnation(), logBegun: false, bootId: 0 }, origin: 'generated' }
  }
  const identity = await options.readLogIdentity()
  if (identity !== undefined) return { record: { ...identity, rebuilt: true, logBegun: true, bootId: 0 }, origin }
  const advice = "run 'meshmq repair' to see what can be done"
  if (origin === 'damaged') {
    throw new IdentityError('IdentityDamaged', `the identity of the data directory cannot be read; ${advice}`)
  }
  const what = 'there is a log, but its node is unknown: the store is gone, and no segment has an intact header'
  throw new IdentityError('IdentityMissing', `${what}; ${advice}`)
}
