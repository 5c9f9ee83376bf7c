// @needs simulation
import { expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { runs, SEED_OFFSET } from '../../support/property.ts'
import { nextOf } from '../model/round-robin.ts'
import { isOpen, type ModelState } from '../model/state.ts'
import { Chooser } from '../random/draws.ts'
import type { LogEntry } from '../random/log.ts'
import { applyWithRestarts } from '../random/restarts.ts'
import { applyToBoth, applyWithFewComparisons } from '../support/beside-model.ts'

const LOGS_MAX = 200

const states: Readonly<Record<string, (model: ModelState) => boolean>> = {
  'a message with a key was moved back': ({ messages }) => messages.some(({ movedBackAt, key }) => movedBackAt && key),
  'a session holds a message with a key that was moved back': ({ messages }) =>
    messages.filter(isOpen).some(({ movedBackAt, key, state }) => movedBackAt && key && !state.consumer.sqsReceive),
  'a dead letter that keeps its key is in flight': ({ messages }) =>
    messages.filter(isOpen).some(({ source, key }) => source?.keepsKey && key),
  'a redriven message has its source': ({ messages }) => messages.some(({ source, isDead }) => source && !isDead),
  'a dead letter for a stream was withdrawn': ({ streams }) => streams.some(({ sources }) => sources?.size === 0),
  'a delivery was resumed': ({ consumers }) =>
    consumers.some(({ served, sqsReceive }) => served && sqsReceive && !sqsReceive.servedMs),
  'a message of a batch waits for a retry': (model) =>
    model.queues.some((queue) => nextOf(model, queue, true) !== nextOf(model, queue)),
}

function logOf(random: Chooser): LogEntry[] {
  const operation = () => ({
    type: random.maybe(0.15, ...(['publish', 'settle', 'control', 'node'] as const)) ?? ('redelivery' as const),
    seed: random.below(2 ** 30),
  })
  return Array.from({ length: 50 }, () => ({
    elapsedMs: random.oneOf(0, 1, 5, 20),
    jumpMs: 0,
    operations: Array.from({ length: 1 + random.below(4) }, operation),
  }))
}

it('Random logs with many redeliveries to takes do what the model says, through upgrades and restarts', () => {
  const missing = new Set(Object.keys(states))
  const observe = (_machine: unknown, model: ModelState) => {
    for (const name of missing) if (states[name]!(model)) missing.delete(name)
  }
  for (let seed = 1; seed <= (missing.size > 0 ? LOGS_MAX : runs(50)); seed++) {
    const random = new Chooser(SEED_OFFSET + seed)
    const upgrades = [
      { at: 1, version: 5 },
      { at: random.oneOf(2, 60), version: MACHINE_VERSION },
    ]
    const log = logOf(random)
    // Restarts and comparisons of states take most of the time. So the search for the last states does all of them only
    // for logs that add a state.
    if (seed > runs(50)) {
      const missingBefore = missing.size
      applyWithFewComparisons(log, observe, upgrades)
      if (missing.size === missingBefore) continue
    }
    applyWithRestarts(applyToBoth(log, observe, upgrades), random)
  }
  expect([...missing]).toEqual([])
}, 900_000)
