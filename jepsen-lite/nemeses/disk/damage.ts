/**
 * Faults that damage synced data. A replicated log survives that only on a minority of nodes. So each fault first calls
 * `FaultTarget.markDamaged`, and the node counts as damaged until it reports that it has recovered.
 */
import type { Damage } from '../../files/damage.ts'
import type { ExpectedEnd, Fault, FaultReport, FaultTarget } from '../../nemesis.ts'

export interface DamageFaultOptions {
  readonly name: string
  readonly node: string
  /** How long the node stays down. If it is damaged while it runs, it keeps running for this time. */
  readonly holdMs: number
  /** Whether the damage is done while the node runs. Otherwise the node is killed first. */
  readonly whileRunning?: boolean
  /** The name of the counter for damaged bytes or nodes. */
  readonly counter: string
  /** Damages files in the data directory. Returns undefined if there was nothing to damage. */
  inflict(dataDir: string): Damage | undefined
  /** Starts the node again, if that takes more than a plain start. Resolves with a description of the extra steps. */
  start?(target: FaultTarget, node: string): Promise<string>
}

export function damageFault({
  name,
  node,
  holdMs,
  whileRunning = false,
  counter,
  inflict,
  start,
}: DamageFaultOptions): Fault {
  let isSpared = true
  let isDamaged = false
  let expected: ExpectedEnd | undefined
  return {
    name: `${name} ${node}`,
    holdMs,
    async begin(target): Promise<FaultReport> {
      if (!target.markDamaged(node)) return { what: `${node} is spared: another node has not recovered`, done: {} }
      isSpared = false
      // A running node may find the damage and stop itself, as it should.
      if (whileRunning) expected = target.expectEnd(node, { codes: ['DamagedLog'] })
      const work = async () => inflict(target.dataDir(node))
      const damage = whileRunning ? await work() : await target.whileDown(node, work)
      if (damage === undefined) return { what: `${node}: there was nothing to damage`, done: {} }
      isDamaged = true
      return { what: `${node}: ${damage.what}`, done: { [counter]: Math.max(1, damage.bytes) } }
    },
    async end(target): Promise<FaultReport> {
      if (isSpared) return { what: '', done: {} }
      // Restart the node, since it checks all files and repairs damage only at startup.
      if (whileRunning) await target.kill(node)
      expected?.over()
      const more = isDamaged && start !== undefined ? await start(target, node) : await target.start(node)
      target.healed(node)
      return { what: `started ${node}${more ?? ''}`, done: {} }
    },
  }
}
