/** The features that a run uses, in addition to the parameters of swarm.ts. */
import type { Random } from '../support/random.ts'

/** The trials that can run on the healed cluster, before the final check. */
export const trialKinds = ['clocks', 'redrive', 'rejections'] as const
export type TrialKind = (typeof trialKinds)[number]

export interface Features {
  /** Chance that a message has a TTL. It expires only long after the run. */
  readonly ttlChance: number
  /** Chance that a message is published with `deliverAt`. */
  readonly deliverAtChance: number
  /** One client limits the lengths of queues. */
  readonly hasLimits: boolean
  /** Undefined: no trial. */
  readonly trial: TrialKind | undefined
}

export const noFeatures: Features = { ttlChance: 0, deliverAtChance: 0, hasLimits: false, trial: undefined }

export function drawFeatures(random: Random): Features {
  if (random.chance(0.7)) return noFeatures
  return {
    ttlChance: random.pick([0, 0.3]),
    deliverAtChance: random.pick([0, 0.2]),
    hasLimits: random.chance(0.5),
    trial: random.pick([undefined, ...trialKinds]),
  }
}
