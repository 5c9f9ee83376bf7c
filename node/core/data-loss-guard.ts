/**
 * Handles the case that this node may have forgotten something. The node marks the doubt durably before it sends anything again. It
 * deletes the mark when the cluster has made sure that nothing depends on the forgotten data (raft/roles/doubt.ts).
 *
 * This file recognises an older copy of a data directory by its starts: the log of another node knows a start of this node that the
 * directory does not remember. This check works with any peer. The check of the entries that this node had confirmed needs a leader that
 * still knows them (raft/roles/follower.ts).
 */
import type { RaftDriver } from '../../raft/index.ts'
import type { DoubtKeeper } from '../group/ports.ts'
import type { Logger } from '../logging/logger.ts'
import type { Machine } from '../machine/index.ts'
import type { BootWitness } from '../peers/ports.ts'
import type { NodeStorage } from '../storage/open-storage.ts'

export interface DoubtingOptions {
  readonly storage: Pick<NodeStorage, 'bootId' | 'formerBootId' | 'clearDoubt' | 'raiseDoubt'>
  readonly logger: Logger
  readonly group: {
    readonly driver: Pick<RaftDriver, 'beginDoubt' | 'forget'>
    readonly machine: Pick<Machine, 'bootsOf'>
  }
  readonly onFatal: (error: unknown) => void
}

export class Doubting implements DoubtKeeper, BootWitness {
  readonly #options: DoubtingOptions
  #isProved = false

  constructor(options: DoubtingOptions) {
    this.#options = options
  }

  onTrusted(doubt: number): void {
    const { logger, onFatal, storage } = this.#options
    logger.info('this node counts again: the cluster has made sure of what it may have forgotten', { doubt })
    storage.clearDoubt(doubt).catch(onFatal)
  }

  onForgotten(why: string): void {
    const { group, logger, onFatal, storage } = this.#options
    const advice = 'nothing has to be done; never put an older copy of a directory back, empty it instead'
    const what = 'this data directory is an older copy of itself, or its disk has lost writes'
    logger.error(`${what}: the node gets the log again, and counts once the cluster has made sure`, { why, advice })
    storage
      .raiseDoubt(why)
      .then((doubt) => group.driver.beginDoubt(doubt))
      .catch(onFatal)
  }

  knownBootOf(node: string): number | undefined {
    let newest: number | undefined
    for (const boot of this.#options.group.machine.bootsOf()) {
      if (boot.node === node && (newest === undefined || boot.bootId > newest)) newest = boot.bootId
    }
    return newest
  }

  onKnownBoot(from: string, bootId: number): void {
    const { group, storage } = this.#options
    const { bootId: ownBoot, formerBootId } = storage
    const isForgotten = formerBootId > 0 && formerBootId < bootId && bootId < ownBoot
    // One doubt is enough for everything that this directory forgot before this start.
    if (!isForgotten || this.#isProved) return
    this.#isProved = true
    const [known, last] = [bootId, formerBootId].map((boot) => new Date(boot).toISOString())
    group.driver.forget(
      `${from} knows of a start of this node at ${known}, but the last one that the directory remembers was at ${last}`,
    )
  }
}
