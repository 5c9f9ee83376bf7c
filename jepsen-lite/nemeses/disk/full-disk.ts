/**
 * Makes a disk full, or nearly full. The shim lets files grow only by the remaining space, and reports that space in
 * statfs. A leader must then reject publishes and keep serving everything else. A node that cannot write necessary data
 * must stop itself.
 */
import type { Fault, Nemesis } from '../../nemesis.ts'
import { drawVictims, type Victims } from '../victims.ts'
import { BreakingDisks, countFull, didFill } from './fail-stop.ts'
import { sumOf, textOf } from './stats.ts'

const MIB = 1024 * 1024
const HOLD_MS_MIN = 2_000
const HOLD_MS_MAX = 8_000
/**
 * Node options with small log segments, so that even a short run creates new segments, and with the smallest possible
 * disk reserve.
 */
export const smallFiles = {
  segmentBytes: 2 * MIB,
  checkpointBytes: MIB,
  trailingLogBytesMax: 2 * MIB,
  diskReserveBytes: 12 * MIB,
}

export const fullDisk: Nemesis = {
  name: 'full-disk',
  about: 'leave nodes little or no disk space (ENOSPC): publishes are refused, or the node stops itself',
  launch: { shim: true, nodeOptions: smallFiles },
  draw: (random, nodes) =>
    faultOf(
      drawVictims(random, nodes),
      random.pick([0, MIB, 3 * MIB, 8 * MIB, 11 * MIB]),
      random.between(HOLD_MS_MIN, HOLD_MS_MAX),
    ),
  checkEffect: didFill,
}

function faultOf(victims: Victims, freeBytes: number, holdMs: number): Fault {
  let disks: BreakingDisks | undefined
  return {
    name: `${freeBytes / MIB} MiB left on ${victims.name}`,
    holdMs,
    async begin(target) {
      const found = await victims.find(target)
      const nodes = found.filter((node) => target.isRunning(node))
      disks = new BreakingDisks({ target, nodes, code: 'NoSpace' })
      await disks.break({ type: 'full', freeBytes })
      return { what: `little disk space on ${nodes.join(',') || 'no node'}`, done: {} }
    },
    async end(target) {
      if (disks === undefined) return { what: '', done: {} }
      const { nodes } = disks
      const toldFull = await countFull(target, nodes)
      const done = sumOf([{ toldFull }, await disks.repair()])
      return { what: `disk space restored on ${nodes.join(',') || 'no node'}: ${textOf(done)}`, done }
    },
  }
}
