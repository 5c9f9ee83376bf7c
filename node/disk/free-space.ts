/**
 * Determines whether there is space for more messages, on this node's disk and on the disks of a quorum. Each node
 * reports the state of its own disk to the others.
 *
 * proposer.ts decides what is rejected.
 */
import type { Clock } from '../../raft/index.ts'
import { diskReserveBytesMin, type NodeConfig } from '../config/config.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { SpaceInbox } from '../peers/ports.ts'
import type { PeerNote } from '../peers/request-codec.ts'
import { DiskSpace } from './disk-space.ts'
import { PeerSpace, type PeerSpaceOptions } from './peer-space.ts'

export interface FreeSpaceOptions extends Pick<PeerSpaceOptions, 'electorate'> {
  readonly clock: Clock
  readonly config: NodeConfig
  readonly freeBytes: () => Promise<number>
  /** Returns the bytes that this node has written to disk so far, to estimate the free space between two polls. */
  readonly writtenBytes: () => number
  readonly checkpointBytes: () => number | undefined
  /**
   * Returns the bytes of stream messages that are still to be written to segments. The disk reserve grows by this much.
   */
  readonly unsealedBytes: () => number
  /**
   * Whether the writing of stream segments waits for disk space. A file system quota can cause that even while the disk
   * reports free space.
   */
  readonly isSealerStalled: () => boolean
  /** Called at each poll that finds this node's disk nearly full. */
  readonly onFull: () => void
  /** Called after each poll of this node's disk. */
  readonly onPolled?: () => void
  /** Notifies the other nodes whether this node's disk is nearly full. */
  readonly mesh: Pick<Mesh, 'sendNotes'>
  readonly others: () => readonly string[]
}

export class FreeSpace implements SpaceInbox {
  readonly #options: FreeSpaceOptions
  readonly disk: DiskSpace
  readonly peers: PeerSpace
  /** The bytes that `takeFromReserve` has allowed since space became short. */
  #takenBytes = 0

  constructor(options: FreeSpaceOptions) {
    const { clock, config, electorate, freeBytes, onFull, writtenBytes } = options
    const { logger, diskReserveBytes } = config
    this.#options = options
    this.disk = new DiskSpace({
      clock,
      logger,
      reserveBytes: () =>
        diskReserveBytes === 0 ? 0 : Math.max(diskReserveBytes, this.#neededBytes) + options.unsealedBytes(),
      freeBytes,
      writtenBytes,
      onFull: () => {
        onFull()
        this.#notifyAll(true)
      },
      onPolled: options.onPolled,
      onFreed: () => this.#notifyAll(false),
    })
    this.peers = new PeerSpace({ clock, electorate })
  }

  get isShort(): boolean {
    return this.isShortFor(0)
  }

  /**
   * For a publish that writes `bytes` to the log and `copyBytes` to stream segments. This is called for each publish,
   * so it must be cheap.
   */
  isShortFor(bytes: number, copyBytes = 0): boolean {
    const isShort = this.disk.isFullFor(bytes, copyBytes) || this.peers.isShort || this.#options.isSealerStalled()
    if (!isShort) this.#takenBytes = 0
    return isShort
  }

  /**
   * Decides whether a write may use the reserved disk space. This is for writes that are needed to drain queues.
   * Returns false if at most half of the reserve would remain. The free space of the peers is unknown, so all such
   * writes together get only a quarter of the reserve each time that space is short.
   */
  takeFromReserve(bytes: number): boolean {
    const { diskReserveBytes } = this.#options.config
    const leavesHalf = (this.disk.freeBytes ?? 0) - bytes > Math.max(diskReserveBytes, this.#neededBytes) / 2
    if (!leavesHalf || this.#takenBytes + bytes > diskReserveBytes / 4) return false
    this.#takenBytes += bytes
    return true
  }

  /**
   * Whether stream segments may grow by `bytes` and still leave the free space that the node needs to run. `allBytes`
   * is the total size of all waiting seals. If all of them fit, they may use half of that free space, since the next
   * checkpoint can then delete the log entries that they have copied.
   */
  async fitsInSegments(bytes: number, allBytes = Number.POSITIVE_INFINITY): Promise<boolean> {
    if (this.#options.config.diskReserveBytes === 0) return true
    return await this.disk.has(Math.min(this.#neededBytes + bytes, this.#neededBytes / 2 + allBytes))
  }

  get #neededBytes(): number {
    return diskReserveBytesMin(this.#options.config.segmentBytes, this.#options.checkpointBytes())
  }

  onNotes(from: string, notes: readonly PeerNote[]): void {
    for (const note of notes) if (note.type === 'disk') this.peers.onReport(from, note.isFull)
  }

  /** Sends this node's disk state again, because the last report may have been lost with the previous connection. */
  onRoute(peer: string): void {
    this.#notify(peer, this.disk.isFull)
  }

  #notifyAll(isFull: boolean): void {
    for (const other of this.#options.others()) this.#notify(other, isFull)
  }

  #notify(node: string, isFull: boolean): void {
    this.#options.mesh.sendNotes(node, [{ type: 'disk', isFull }])
  }

  start(): void {
    this.disk.start()
  }

  stop(): void {
    this.disk.stop()
    this.peers.stop()
  }
}
