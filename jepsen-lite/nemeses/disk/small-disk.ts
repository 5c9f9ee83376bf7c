/**
 * Gives nodes small file systems and fills these with a ballast file. So ENOSPC comes from the kernel, and LevelDB's
 * files get it too. This needs root.
 */
import { open, rm } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { smallDiskUnavailable } from '../../files/small-disk.ts'
import type { Fault, FaultReport, FaultTarget, Nemesis } from '../../nemesis.ts'
import { drawVictims, type Victims } from '../victims.ts'
import { BreakingDisks, countFull, didFill } from './fail-stop.ts'
import { smallFiles } from './full-disk.ts'
import { sumOf, textOf } from './stats.ts'

const MIB = 1024 * 1024
const DISK_BYTES = 96 * MIB
const HOLD_MS_MIN = 2_000
const HOLD_MS_MAX = 8_000
const BALLAST = 'ballast'
const LAST_END_MS = 2_000

export const smallDisk: Nemesis = {
  name: 'small-disk',
  about: 'fill the small file systems of nodes (needs root): publishes are refused, or the node stops itself',
  // Here the shim only counts the writes that fail in the operating system.
  launch: { smallDisk: DISK_BYTES, shim: true, nodeOptions: smallFiles },
  unavailable: async () => smallDiskUnavailable(),
  draw: (random, nodes) =>
    faultOf(
      drawVictims(random, nodes),
      random.pick([0, 0, MIB, 6 * MIB, 11 * MIB]),
      random.between(HOLD_MS_MIN, HOLD_MS_MAX),
    ),
  checkEffect: didFill,
}

function faultOf(victims: Victims, freeBytes: number, holdMs: number): Fault {
  let disks: BreakingDisks | undefined
  return {
    name: `${freeBytes / MIB} MiB left on the small disk of ${victims.name}`,
    holdMs,
    async begin(target) {
      const nodes = await victims.find(target)
      const hit = new BreakingDisks({ target, nodes, code: 'NoSpace', isLasting: true })
      disks = hit
      await hit.break({ type: 'watch' })
      const bytes = await Promise.all(hit.nodes.map((node) => fill(ballastOf(target, node), freeBytes)))
      const ballastBytes = bytes.reduce((sum, each) => sum + each, 0)
      return { what: `${Math.round(ballastBytes / MIB)} MiB of ballast on ${hit.nodes}`, done: { ballastBytes } }
    },
    async end(target): Promise<FaultReport> {
      if (disks === undefined) return { what: '', done: {} }
      const { nodes } = disks
      const toldFull = await countFull(target, nodes)
      await Promise.all(nodes.map((node) => rm(ballastOf(target, node), { force: true })))
      // A node whose last write has just failed is about to end.
      await sleep(LAST_END_MS)
      const done = sumOf([{ toldFull }, await disks.repair()])
      return { what: `disk space restored on ${nodes}: ${textOf(done)}`, done }
    },
  }
}

function ballastOf(target: FaultTarget, node: string): string {
  return path.join(target.dataDir(node), BALLAST)
}

/** Fills the disk until only `freeBytes` are left. Returns the length of the file. */
async function fill(file: string, freeBytes: number): Promise<number> {
  const handle = await open(file, 'w')
  const chunk = Buffer.alloc(MIB, 1)
  let written = 0
  try {
    for (;;) written += (await handle.write(chunk)).bytesWritten
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    written = Math.max(0, written - freeBytes)
    await handle.truncate(written)
  } finally {
    await handle.close()
  }
  return written
}
