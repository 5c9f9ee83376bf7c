/**
 * Faults that damage synced data. A replicated log survives that only on a minority of nodes. So each fault asks first
 * (FaultTarget.wound), and the node counts as damaged until it reports that it is whole again.
 */
import type { Damage } from '../../files/damage.ts'
import type { ExpectedEnd, Fault, FaultReport, FaultTarget } from '../../nemesis.ts'

export interface WoundingOptions {
  readonly name: string
  readonly node: string
  /** How long the node stays down. If it is damaged while it runs, it keeps running for this time. */
  readonly holdMs: number
  /** Whether the damage is done while the node runs. Otherwise the node is killed first. */
  readonly whileRunning?: boolean
  /** The name of the figure that counts damaged bytes or nodes. */
  readonly figure: string
  /** Does the damage. Returns undefined if there was nothing to damage. */
  hurt(dataDir: string): Damage | undefined
  /** Starts the node again, if that takes more than a plain start. Resolves with a description of the extra steps. */
  start?(target: FaultTarget, node: string): Promise<string>
}

export function wounding({ name, node, holdMs, whileRunning = false, figure, hurt, start }: WoundingOptions): Fault {
  let isSpared = true
  let isHurt = false
  let expected: ExpectedEnd | undefined
  return {
    name: `${name} ${node}`,
    holdMs,
    async begin(target): Promise<FaultReport> {
      if (!target.wound(node)) return { what: `${node} is spared: another node is damaged`, done: {} }
      isSpared = false
      // A running node may find the damage and stop itself, as it should.
      if (whileRunning) expected = target.expectEnd(node, { codes: ['DamagedLog'] })
      const work = async () => hurt(target.dataDir(node))
      const damage = whileRunning ? await work() : await target.whileDown(node, work)
      if (damage === undefined) return { what: `${node}: there was nothing to damage`, done: {} }
      isHurt = true
      return { what: `${node}: ${damage.what}`, done: { [figure]: Math.max(1, damage.bytes) } }
    },
    async end(target): Promise<FaultReport> {
      if (isSpared) return { what: '', done: {} }
      // Only a start checks all files and repairs the damage.
      if (whileRunning) await target.kill(node)
      expected?.over()
      const more = isHurt && start !== undefined ? await start(target, node) : await target.start(node)
      target.healed(node)
      return { what: `started ${node}${more ?? ''}`, done: {} }
    },
  }
}
