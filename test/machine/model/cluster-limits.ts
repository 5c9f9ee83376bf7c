/** The limits that operators set, in the reference model. It knows those that small random logs can reach. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { sumOf } from './capacity.ts'
import { ANY_TEXT, type ModelState } from './state.ts'
import { countedBy } from './stream-keys.ts'

type Rejection = Omit<OutcomeNotice, 'sequence'>

/** The only default limit that a random log can reach, by reserving keys. */
const STORE_KEYS_DEFAULT = 2_000_000

export function limitUsageOf({ queues, streams, consumerGroups }: ModelState) {
  return {
    queues: queues.length,
    partitions: sumOf(streams.map(({ partitions }) => partitions.length)),
    consumerGroups: consumerGroups.length,
    storeKeys: sumOf(streams.map((each) => countedBy(each).keys)),
    storeBytes: sumOf(streams.map((each) => countedBy(each).storeBytes)),
  }
}

export function setLimit(model: ModelState, command: Extract<ControlCommand, { type: 'setLimit' }>) {
  const { limit, value } = command
  if (value === 0) return { code: 'Validation', message: ANY_TEXT } satisfies Rejection
  model.limits[limit] = value ?? undefined
  return undefined
}

/** The rejection if the cluster cannot have `count` more. */
export function excessOfCluster(model: ModelState, limit: keyof ReturnType<typeof limitUsageOf>, count = 1) {
  const max = model.limits[limit] ?? (limit === 'storeKeys' ? STORE_KEYS_DEFAULT : Number.POSITIVE_INFINITY)
  const isExceeded = count > 0 && limitUsageOf(model)[limit] + count > max
  return isExceeded ? ({ code: 'LimitExceeded', message: ANY_TEXT } satisfies Rejection) : undefined
}
