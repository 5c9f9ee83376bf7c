/**
 * Adapters take time and randomness from Node.js, not from a port. During a run, these functions of Node.js use the
 * clock of the running simulated process and the seed. A run never yields to the event loop, so no other code sees them.
 */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { NodeClock } from '../../simulation/node-clock.ts'
import type { Scheduler } from '../../simulation/scheduler.ts'
import type { Random } from '../../support/random.ts'
import { EPOCH_MS } from '../node.ts'

/** Returns the function that restores the originals. */
export function simulatePlatform(scheduler: Scheduler, random: Random): () => void {
  const { nextTick } = process
  NodeClock.current = new NodeClock(scheduler, 0, 1)
  const clock = () => NodeClock.current!
  const restorers = [
    replace(globalThis, 'setTimeout', (callback: () => void, ms: number) => {
      const timer = { cancel: clock().setTimer(Math.max(1, ms), callback), unref: () => timer }
      return timer
    }),
    replace(globalThis, 'clearTimeout', (timer?: { cancel(): void }) => timer?.cancel()),
    replace(globalThis, 'setImmediate', (callback: () => void) => clock().defer(callback)),
    replace(performance, 'now', () => clock().now()),
    replace(Date, 'now', () => Math.floor(EPOCH_MS + scheduler.now())),
    replace(Math, 'random', () => random.fraction()),
    replace(crypto, 'randomUUID', () => `00000000-0000-4000-8000-${random.uint32().toString(16).padStart(12, '0')}`),
    // Streams and HTTP nest these calls to any depth.
    replace(process, 'nextTick', (...call: Parameters<typeof nextTick>) => {
      scheduler.drainAgain()
      nextTick(...call)
    }),
  ]
  syncBuiltinESMExports()
  return () => {
    for (const restore of restorers) restore()
    syncBuiltinESMExports()
  }
}

function replace<T extends object>(owner: T, name: keyof T, replacement: unknown): () => void {
  const original = owner[name]
  owner[name] = replacement as T[keyof T]
  return () => {
    owner[name] = original
  }
}
