/** Decides which followers must learn of a commit at once. The others learn of it with the next append, or a little later. */
import { VALUE_STORE } from '../../wire/model/names.ts'
import type { Effect } from '../machine/index.ts'

/**
 * Returns the node whose client waits for this effect of an entry, or undefined if none does. Returns null if a client
 * of any node may: an application may declare a queue through one node and use it through another, and a blocked Redis
 * command waits at a node that the state does not know.
 */
export function awaitingNode(effect: Effect, effects: readonly Effect[]): string | null | undefined {
  switch (effect.type) {
    case 'confirm':
    case 'settled':
    case 'deliver':
    case 'received':
    case 'acknowledged':
    case 'pipelineCounts':
      return effect.to.node
    case 'pipelineResult':
      return wakesNobody(effect) ? effect.to.node : null
    case 'streamChanged':
      return effect.stream === VALUE_STORE && effects.some(wakesNobody) ? undefined : null
    default:
      return null
  }
}

/** Whether the effect is the result of Redis commands that cannot unblock any blocked Redis command. */
function wakesNobody(effect: Effect): boolean {
  return effect.type === 'pipelineResult' && effect.wakes === false
}
