/**
 * Pauses one node, the leader, a majority or all with SIGSTOP: their sockets stay open, but they do not respond. Then
 * they continue as if no time had passed (traps 10, 46).
 */
import type { Fault, Nemesis } from '../nemesis.ts'
import { drawVictims, type Victims } from './victims.ts'

/** The length of a pause ranges from below the election timeout to well above it. */
const PAUSE_MS_MIN = 200
const PAUSE_MS_MAX = 8_000

export const pause: Nemesis = {
  name: 'pause',
  about: 'SIGSTOP one node, the leader, a majority or all, and SIGCONT them',
  unavailable: async () => (process.platform === 'win32' ? 'Windows has no signal that pauses a process' : undefined),
  draw: (random, nodes) => faultOf(drawVictims(random, nodes), random.between(PAUSE_MS_MIN, PAUSE_MS_MAX)),
  checkEffect: ({ pauses = 0 }) => (pauses > 0 ? undefined : 'no node was paused'),
}

function faultOf(victims: Victims, holdMs: number): Fault {
  let paused: readonly string[] = []
  return {
    name: `pause ${victims.name}`,
    holdMs,
    async begin(target) {
      const found = await victims.find(target)
      paused = found.filter((node) => target.isRunning(node))
      for (const node of paused) target.pause(node)
      return { what: `paused ${paused.join(',') || 'no node: all are down'}`, done: { pauses: paused.length } }
    },
    async end(target) {
      for (const node of paused) target.resume(node)
      return { what: `resumed ${paused.join(',') || 'no node'}`, done: {} }
    },
  }
}
