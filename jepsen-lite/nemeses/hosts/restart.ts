/**
 * Stops services that embed nodes gracefully, and starts them some time later. Unlike a rolling restart, this does not
 * wait for the others, so hosts also have to stop without a majority.
 */
import type { Nemesis } from '../../nemesis.ts'
import { drawVictims } from '../victims.ts'

const DOWN_MS_MIN = 200
const DOWN_MS_MAX = 3_000

export const restart: Nemesis = {
  name: 'restart',
  about: "SIGTERM one host, the leader's, a majority or all, and start them again",
  needsHosts: true,
  draw(random, nodes) {
    const victims = drawVictims(random, nodes)
    let stopped: readonly string[] = []
    return {
      name: `restart ${victims.name}`,
      holdMs: random.between(DOWN_MS_MIN, DOWN_MS_MAX),
      async begin(target) {
        stopped = (await victims.find(target)).filter((node) => target.isRunning(node))
        await Promise.all(stopped.map((node) => target.stop(node)))
        return { what: `stopped ${stopped.join(',') || 'no host: all were down'}`, done: { restarts: stopped.length } }
      },
      async end(target) {
        await Promise.all(stopped.map((node) => target.start(node)))
        return { what: `started ${stopped.join(',') || 'no host'}`, done: {} }
      },
    }
  },
  checkEffect: ({ restarts = 0 }) => (restarts > 0 ? undefined : 'no host was restarted'),
}
