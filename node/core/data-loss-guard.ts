/**
 * Handles the case that this node may have lost data that it had acknowledged. Before it sends anything again, the node
 * durably marks itself as *in doubt*, so that Raft does not rely on its log. It clears the mark when the cluster has
 * verified that nothing depends on the lost data (raft/roles/doubt.ts).
 *
 * This file detects a stale copy of a data directory by its boot ids: a peer's log records a start of this node that
 * the directory has no record of. That check works with any peer. A second check, in raft/roles/follower.ts, notices
 * that acknowledged entries are missing, but needs a leader that still tracks them.
 */
import type { RaftDriver } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'
import type { Machine } from '../machine/index.ts'
import type { BootWitness } from '../peers/ports.ts'
import type { DoubtKeeper } from '../replica/ports.ts'
import type { NodeStorage } from '../storage/open-storage.ts'

export interface DataLossGuardOptions {
  readonly storage: Pick<NodeStorage, 'bootId' | 'previousBootId' | 'clearDoubt' | 'raiseDoubt'>
  readonly logger: Logger
  readonly replica: {
    readonly driver: Pick<RaftDriver, 'beginDoubt' | 'reportDataLoss'>
    readonly machine: Pick<Machine, 'sessions'>
  }
  readonly onFatal: (error: unknown) => void
}

export class DataLossGuard implements DoubtKeeper, BootWitness {
  readonly #options: DataLossGuardOptions
  #isProved = false

  constructor(options: DataLossGuardOptions) {
    this.#options = options
  }

  onTrusted(doubt: number): void {
    const { logger, onFatal, storage } = this.#options
    logger.info('this node counts again: the cluster has verified that nothing depends on lost data', { doubt })
    storage.clearDoubt(doubt).catch(onFatal)
  }

  onForgotten(why: string): void {
    const { replica, logger, onFatal, storage } = this.#options
    const advice = 'no action is needed; never restore an older copy of a directory, empty it instead'
    const what = 'this data directory is an older copy of itself, or its disk has lost writes'
    logger.error(`${what}: the node fetches the log again, and is in doubt meanwhile`, { why, advice })
    storage
      .raiseDoubt(why)
      .then((doubt) => replica.driver.beginDoubt(doubt))
      .catch(onFatal)
  }

  knownBootOf(node: string): number | undefined {
    let newest: number | undefined
    for (const boot of this.#options.replica.machine.sessions.boots()) {
      if (boot.node === node && (newest === undefined || boot.bootId > newest)) newest = boot.bootId
    }
    return newest
  }

  onKnownBoot(from: string, bootId: number): void {
    const { replica, storage } = this.#options
    const { bootId: ownBoot, previousBootId } = storage
    const isForgotten = previousBootId > 0 && previousBootId < bootId && bootId < ownBoot
    // Several peers may reveal that the data directory is a stale copy. Report that only once, because one report
    // covers all the data that the directory lost before this boot.
    if (!isForgotten || this.#isProved) return
    this.#isProved = true
    const [known, last] = [bootId, previousBootId].map((boot) => new Date(boot).toISOString())
    replica.driver.reportDataLoss(
      `${from} knows of a start of this node at ${known}, but the last one that the directory remembers was at ${last}`,
    )
  }
}
