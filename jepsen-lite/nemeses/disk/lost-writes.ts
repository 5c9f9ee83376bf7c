/**
 * Simulates a power failure of one node, the leader, a majority or all at once. Unsynced data is lost, kept or torn
 * (files/roll-back.ts). Many disks sync in less than a millisecond, so the disk is made slow for a moment before. Then
 * there is unsynced data to lose.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Fault, Nemesis } from '../../nemesis.ts'
import { drawVictims, type Victims } from '../victims.ts'
import { sumOf, textOf } from './stats.ts'

const DOWN_MS_MIN = 100
const DOWN_MS_MAX = 4_000
const SYNC_MS_MIN = 5
const SYNC_MS_MAX = 40

export const lostWrites: Nemesis = {
  name: 'lost-writes',
  about: 'cut the power of one node, the leader, a majority or all: unsynced data is lost, kept or torn',
  launch: { shim: true },
  draw: (random, nodes) =>
    faultOf(drawVictims(random, nodes), {
      syncMs: random.between(SYNC_MS_MIN, SYNC_MS_MAX),
      afterMs: random.between(SYNC_MS_MIN, 4 * SYNC_MS_MAX),
      downMs: random.between(DOWN_MS_MIN, DOWN_MS_MAX),
    }),
  checkEffect: ({ rolledBackBytes = 0 }) =>
    rolledBackBytes > 0 ? undefined : 'nothing was lost: all was synced in time',
}

interface Times {
  readonly syncMs: number
  readonly afterMs: number
  readonly downMs: number
}

function faultOf(victims: Victims, { syncMs, afterMs, downMs }: Times): Fault {
  let hit: readonly string[] = []
  return {
    name: `no power for ${victims.name}`,
    holdMs: downMs,
    async begin(target) {
      const found = await victims.find(target)
      // The file fault need not be ended explicitly, since it disappears with the nodes' processes.
      await Promise.all(found.map((node) => target.breakFiles(node, { type: 'slow', ms: syncMs, jitterMs: syncMs })))
      await sleep(afterMs)
      hit = found.filter((node) => target.isRunning(node))
      const done = sumOf(await Promise.all(hit.map((node) => target.cutPower(node))))
      return { what: `${hit.join(',') || 'no node'} without power: ${textOf(done)}`, done }
    },
    async end(target) {
      await Promise.all(hit.map((node) => target.start(node)))
      return { what: `started ${hit.join(',') || 'no node'}`, done: {} }
    },
  }
}
