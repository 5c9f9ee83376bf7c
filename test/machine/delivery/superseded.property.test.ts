// @needs simulation
/**
 * Debounced jobs that fail ahead of their successors, beside the model and through restarts. The logs of all features
 * reach that only now and then, so these logs do little else.
 */
import { expect, it } from 'vitest'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { DedupMode } from '../../../wire/message/attributes.ts'
import { runs, SEED_OFFSET } from '../../support/property.ts'
import type { Model } from '../model/model.ts'
import { isOpen } from '../model/state.ts'
import { Chooser } from '../random/draws.ts'
import { senderIn } from '../random/rare-states.ts'
import { applyWithRestarts } from '../random/restarts.ts'
import { applyToBoth } from '../support/beside-model.ts'
import type { TestFrame } from '../support/frames.ts'

const queue = 'edits'

function* step(random: Chooser, model: Model): Generator<TestFrame> {
  const { control, publish } = yield* senderIn(model)
  const open = random.maybe(0.5, ...model.messages.filter(isOpen).map(({ state }) => state))
  const to = open?.consumer.session.to
  if (model.queueNamed(queue) === undefined || random.chance(0.03)) {
    const settings = { results: { ttlMs: 500 }, perKey: { concurrency: random.oneOf(1, 1, 2) } }
    yield control({ type: 'configureQueue', queue, settings })
  } else if (!model.consumers.some((each) => each.queue.name === queue)) {
    yield control({ type: 'consume', queue, prefetch: random.oneOf(1, 3), visibilityTimeoutMs: 97 })
  } else if (open !== undefined && to !== undefined) {
    const { accepted, released, postponed } = SettleOutcome
    const [outcome, ms] = [random.oneOf(accepted, released, released, released, postponed), random.oneOf(0, 31, 200)]
    const items = [{ consumer: open.consumer.id, firstDelivery: open.delivery, count: 1, outcome, ms }]
    yield { kind: 'settle', session: open.consumer.session.id, epoch: to.epoch, tag: 0, seen: 0, items }
  } else if (random.chance(0.04)) yield control({ type: 'purgeQueue', queue })
  else {
    const dedupMode = random.chance(0.9) ? DedupMode.debounce : DedupMode.untilEnded
    const [dedupId, key] = [random.oneOf('i', 'i', 'j'), random.oneOf('a', 'a', 'a', 'b')]
    yield publish([`#${queue}`], {
      dedupMode,
      dedupId,
      key,
      delayMs: random.oneOf(0, 0, 13),
      ttlMs: random.oneOf(300, 9_000),
    })
  }
}

/** Returns the states from which jobs have become dead letters by failing. The queue has no `maxAttempts`. */
function statesBeforeFailure(version: number, logs: number): string[] {
  const states = new Set<string>()
  for (let seed = 1; seed <= logs; seed++) {
    const random = new Chooser(SEED_OFFSET + seed)
    const frames = (model: Model) => (model.machineVersion < version ? [] : step(random, model))
    const log = Array.from({ length: 120 }, () => ({ elapsedMs: random.oneOf(1, 5, 20), frames }))
    const last = new Map<number, string>()
    const observe = (_: unknown, { messages }: Model) => {
      for (const { index, state, deaths } of messages) {
        if (deaths.length === 0) last.set(index, state.is)
        else if (deaths[0]!.reason === 'failed') states.add(last.get(index)!)
      }
    }
    applyWithRestarts(applyToBoth(log, observe, [{ at: 1, version }]), random)
  }
  return [...states].sort()
}

it('superseded jobs become dead letters in flight, during their backoff and after it', () => {
  expect(statesBeforeFailure(8, runs(60))).toEqual(['delayed', 'open', 'ready'])
}, 300_000)

it('machine version 7 retries them', () => {
  expect(statesBeforeFailure(7, 2)).toEqual([])
}, 60_000)
