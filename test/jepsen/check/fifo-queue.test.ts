import { isDeepStrictEqual } from 'node:util'
import { describe, expect, it } from 'vitest'
import { checkFifoQueues } from '../../../jepsen-lite/check/fifo-queue.ts'
import { Budget } from '../../../jepsen-lite/check/linearizable.ts'
import type { Json } from '../../../jepsen-lite/history.ts'
import { type Random, seeded } from '../../../jepsen-lite/random.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const queue = 'q'
const EMPTY = { queue, got: [] }

/** Operations on one queue, in few words. */
class QueueHistory extends HistoryBuilder {
  publish(id: number, process = 1): this {
    return this.did(process, 'publish', { queue, id })
  }

  /** Null: the queue was empty. */
  receive(id: number | null, attempt = 1, process = 1): this {
    return this.did(process, 'receive', { queue }, id === null ? { queue } : { queue, id, attempt })
  }

  length(length: number, process = 1): this {
    return this.did(process, 'length', { queue }, { queue, length })
  }

  /** The queue is empty after these messages were taken. */
  end(...got: { id: number; attempt: number }[]): this {
    return this.did(9, 'drain', { queue }, { queue, got })
  }
}

const builder = () => new QueueHistory()
const verdictOf = (built: HistoryBuilder) => found(checkFifoQueues(built.history))
const NONE = bad('nonlinearizable')

describe('one operation after another', () => {
  it.each<[string, HistoryBuilder, unknown]>([
    ['in order, and then nothing', builder().publish(1).publish(2).receive(1).receive(2).receive(null).end(), good],
    ['in the wrong order', builder().publish(1).publish(2).receive(2).receive(1).end(), NONE],
    ['the same message twice', builder().publish(1).receive(1).receive(1).end(), NONE],
    ['a message that was never published', builder().receive(3).end(), NONE],
    ['nothing, though a message was published', builder().publish(1).receive(null).receive(1).end(), NONE],
    [
      'the right length at each moment',
      builder().length(0).publish(1).publish(2).length(2).receive(1).length(1).receive(2).end(),
      good,
    ],
    ['an outdated length', builder().publish(1).publish(2).receive(1).length(2).receive(2).end(), NONE],
    ['taken by the drain', builder().publish(1).publish(2).end({ id: 1, attempt: 1 }, { id: 2, attempt: 1 }), good],
    ['an acknowledged message that is gone', builder().publish(1).publish(2).receive(2).end(), NONE],
    ['a message that is lost for good', builder().publish(1).end(), NONE],
  ])('%s', (_, built, verdict) => {
    expect(verdictOf(built)).toEqual(verdict)
  })

  it('a refused message must not be delivered, but an indeterminate one may be or not, early or late', () => {
    const refused = builder().invoke(1, 'publish', { queue, id: 1 }).fail(1)
    expect(verdictOf(refused.receive(1).end())).toEqual(NONE)
    const unsure = () => builder().invoke(1, 'publish', { queue, id: 1 }).info(1)
    expect(verdictOf(unsure().receive(null, 1, 2).end())).toEqual(good)
    expect(verdictOf(unsure().receive(null, 1, 2).publish(2, 2).receive(2, 1, 2).receive(1, 1, 2).end())).toEqual(good)
    expect(verdictOf(unsure().receive(1, 1, 2).receive(1, 1, 2).end())).toEqual(NONE)
  })

  it('checks each queue separately, and names the queue, the valid prefix and the operation that cannot follow', () => {
    const built = builder().did(1, 'publish', { queue: 'other', id: 7 }).publish(1).receive(null)
    built
      .did(9, 'drain', { queue: 'other' }, { queue: 'other', got: [{ id: 7, attempt: 1 }] })
      .end({ id: 1, attempt: 1 })
    const { anomalies } = checkFifoQueues(built.history)
    expect(anomalies).toEqual([
      {
        type: 'nonlinearizable',
        message:
          'q: receive nothing (process 1) cannot be linearized; the longest valid prefix is publish 1 (process 1)',
        events: [2, 3, 4, 5],
      },
    ])
  })
})

describe('at the same time', () => {
  it('accepts either order', () => {
    const both = () =>
      builder().invoke(1, 'publish', { queue, id: 1 }).invoke(2, 'publish', { queue, id: 2 }).ok(1).ok(2)
    expect(verdictOf(both().receive(1).receive(2).end())).toEqual(good)
    expect(verdictOf(both().receive(2).receive(1).end())).toEqual(good)
  })

  it('lets a receive find nothing if it began before the publish ended, but not if it began after', () => {
    const beside = builder()
      .invoke(1, 'publish', { queue, id: 1 })
      .invoke(2, 'receive', { queue })
      .ok(1)
      .ok(2, { queue })
    expect(verdictOf(beside.receive(1).end())).toEqual(good)
    const behind = builder()
      .invoke(1, 'publish', { queue, id: 1 })
      .ok(1)
      .invoke(2, 'receive', { queue })
      .ok(2, { queue })
    expect(verdictOf(behind.receive(1).end())).toEqual(NONE)
  })
})

describe('a message that was requeued', () => {
  it('may have been hidden before it was acked, unlike one that was delivered only once', () => {
    const built = (attempt: number) => builder().publish(1).receive(null).length(0).receive(1, attempt).end()
    expect(verdictOf(built(2))).toEqual(good)
    expect(verdictOf(built(1))).toEqual(NONE)
  })

  it('may be overtaken, but is acked only once', () => {
    expect(verdictOf(builder().publish(1).publish(2).receive(2).receive(1, 2).end())).toEqual(good)
    expect(verdictOf(builder().publish(1).publish(2).receive(2).receive(1, 2).receive(1, 3).end())).toEqual(NONE)
  })

  it('does not hide others', () => {
    expect(verdictOf(builder().publish(1).publish(2).length(0).receive(1, 2).receive(2).end())).toEqual(NONE)
    expect(verdictOf(builder().publish(1).publish(2).length(1).receive(1, 2).receive(2).end())).toEqual(good)
  })
})

describe('a receive with an unknown result', () => {
  const unknown = () => builder().publish(1).invoke(2, 'receive', { queue }).info(2)

  it('may have kept a message, now or later, or none', () => {
    expect(verdictOf(unknown().receive(null).end())).toEqual(good)
    expect(verdictOf(unknown().length(1).receive(null).end())).toEqual(good)
    expect(verdictOf(unknown().receive(1).end())).toEqual(good)
  })

  it('has kept at most one message', () => {
    expect(verdictOf(unknown().publish(3).end())).toEqual(NONE)
    expect(verdictOf(unknown().publish(3).invoke(4, 'receive', { queue }).info(4).end())).toEqual(good)
  })

  it('includes one whose ack is unconfirmed', () => {
    const built = builder().publish(1).invoke(2, 'receive', { queue }).info(2, { queue, id: 1, attempt: 1 })
    expect(verdictOf(built.receive(null).end())).toEqual(good)
  })

  it('accounts only for the message that it got, if that is known, and hides no other', () => {
    const built = () =>
      builder().publish(5).publish(7).invoke(2, 'receive', { queue }).info(2, { queue, id: 5, attempt: 1 })
    expect(verdictOf(built().receive(7).end())).toEqual(good)
    expect(verdictOf(built().length(1).receive(7).length(0).end())).toEqual(good)
    expect(verdictOf(built().receive(5, 2).end())).toEqual(NONE)
    expect(verdictOf(built().length(0).receive(7).end())).toEqual(NONE)
    expect(verdictOf(built().end())).toEqual(NONE)
  })

  it('accounts for nothing if its message was redelivered', () => {
    const built = () =>
      builder().publish(5).publish(7).invoke(2, 'receive', { queue }).info(2, { queue, id: 5, attempt: 1 })
    expect(verdictOf(built().receive(5, 2).receive(7).length(0).end())).toEqual(good)
    expect(verdictOf(built().receive(5, 2).length(0).end())).toEqual(NONE)
  })

  it('shows that an unknown publish took effect, and its message counts while it is there', () => {
    const unsure = builder().invoke(1, 'publish', { queue, id: 1 }).info(1)
    const built = unsure.length(1, 2).invoke(3, 'receive', { queue }).info(3, { queue, id: 1, attempt: 1 })
    expect(verdictOf(built.length(0, 2).end())).toEqual(good)
  })

  const got = (built: QueueHistory, id: Json, attempt: number, process = 2) =>
    built.invoke(process, 'receive', { queue }).info(process, { queue, id, attempt })

  it('must have got a published message, whatever happened to its ack', () => {
    const refused = builder().invoke(1, 'publish', { queue, id: 5 }).fail(1)
    expect(verdictOf(got(refused, 5, 1).end())).toEqual(NONE)
    expect(verdictOf(got(builder(), 5, 1).end())).toEqual(NONE)
    const later = got(builder(), 5, 1).did(1, 'publish', { queue, id: 5 })
    expect(verdictOf(later.end())).toEqual(NONE)
    const unknown = builder().invoke(1, 'publish', { queue, id: 5 }).info(1)
    expect(verdictOf(got(unknown, 5, 1).end())).toEqual(good)
  })

  it('must have got the next message of the queue', () => {
    expect(verdictOf(got(builder().publish(1).publish(2), 2, 1).receive(1).end())).toEqual(NONE)
    expect(verdictOf(got(builder().publish(1).publish(2), 2, 1).receive(1, 2).end())).toEqual(good)
    expect(verdictOf(got(builder().publish(1).publish(2).receive(1), 2, 1).end())).toEqual(good)
    const meanwhile = builder().publish(1).publish(2).invoke(2, 'receive', { queue }).receive(1)
    expect(verdictOf(meanwhile.info(2, { queue, id: 2, attempt: 1 }).end())).toEqual(good)
  })

  it('must have made a new attempt', () => {
    expect(verdictOf(got(builder().publish(5), 5, 1).end({ id: 5, attempt: 1 }))).toEqual(bad('repeated'))
    const twice = got(got(builder().publish(5), 5, 1), 5, 1, 4)
    expect(verdictOf(twice.end())).toEqual(bad('repeated'))
    expect(verdictOf(got(builder().publish(5), 5, 0).end())).toEqual(bad('repeated'))
    const two = got(got(builder().publish(5), 5, 1), 5, 2, 4)
    expect(verdictOf(two.end())).toEqual(good)
  })

  it('cannot have got a message whose ack was confirmed before', () => {
    const acked = builder().publish(5).invoke(2, 'receive', { queue }).receive(5, 1)
    expect(verdictOf(acked.info(2, { queue, id: 5, attempt: 2 }).end())).toEqual(bad('resurrected'))
  })

  it('accounts for nothing if it certainly did not happen', () => {
    const built = builder().publish(1).invoke(2, 'receive', { queue }).fail(2)
    expect(verdictOf(built.end())).toEqual(NONE)
  })
})

describe('a value that is not an id', () => {
  it('is an unexpected message, in any operation, and does not count as nothing', () => {
    const got = { queue, id: null, attempt: 1 }
    expect(verdictOf(builder().did(1, 'receive', { queue }, got).end())).toEqual(bad('unexpected'))
    expect(verdictOf(builder().invoke(1, 'receive', { queue }).info(1, got).end())).toEqual(bad('unexpected'))
    const zero = builder()
      .publish(0)
      .did(9, 'drain', { queue }, { queue, got: [got] })
    expect(verdictOf(zero)).toEqual(bad('unexpected', 'nonlinearizable'))
  })
})

describe('a drain', () => {
  it('leaves it unknown whether a message was lost if it was not finished', () => {
    expect(verdictOf(builder().publish(1))).toEqual({ valid: 'unknown', types: [] })
    expect(verdictOf(builder().did(9, 'drain', { queue }, EMPTY).publish(2)).valid).toBe('unknown')
  })

  it('counts with the messages that it got if it failed half-way', () => {
    const built = builder().publish(1).publish(2).invoke(9, 'drain', { queue })
    built.info(9, { queue, got: [{ id: 1, attempt: 1 }] })
    expect(verdictOf(built.did(18, 'drain', { queue }, { queue, got: [{ id: 2, attempt: 1 }] }))).toEqual(good)
    expect(verdictOf(built.did(27, 'drain', { queue }, { queue, got: [{ id: 1, attempt: 2 }] }))).toEqual(NONE)
  })

  it('may have kept any message if its client died', () => {
    const built = builder().publish(1).publish(2).invoke(9, 'drain', { queue }).info(9)
    expect(verdictOf(built.did(18, 'drain', { queue }, EMPTY))).toEqual(good)
  })
})

describe('the budget', () => {
  it('is shared by all queues, and queues beyond it are unknown', () => {
    const built = builder().publish(1).receive(1).end()
    const { valid, reason } = checkFifoQueues(built.history, new Budget(2))
    expect({ valid, reason }).toEqual({
      valid: 'unknown',
      reason: '1 queues could not be decided within the budget',
    })
  })
})

describe('a correct queue, with clients that fail, requeue messages and retry', () => {
  const histories = Array.from({ length: 300 }, (_, seed) => trueHistory(seeded(seed)))

  it('is never found invalid, and always decided', () => {
    for (const [seed, { history }] of histories.entries()) {
      expect({ seed, ...found(checkFifoQueues(history)) }).toEqual({ seed, ...good })
    }
  })

  it('is mostly found invalid after one result was changed', () => {
    let caught = 0
    let changed = 0
    for (const [seed, { history }] of histories.entries()) {
      const rng = seeded(seed, 'change')
      const answers = history.filter(({ type, f }) => type === 'ok' && (f === 'length' || f === 'receive'))
      if (answers.length === 0) continue
      const answer = rng.pick(answers)
      const { length } = answer.value as { length?: number }
      const value: Json =
        answer.f === 'length' ? { queue, length: length! + 3 } : { queue, id: rng.below(20), attempt: 1 }
      if (isDeepStrictEqual(value, answer.value)) continue
      changed++
      if (checkFifoQueues(history.map((each) => (each === answer ? { ...each, value } : each))).valid === false)
        caught++
    }
    expect(changed).toBeGreaterThan(250)
    expect(caught / changed).toBeGreaterThan(0.8)
  })
})

interface Doing {
  readonly f: 'publish' | 'receive' | 'length'
  /** The id of a publish. */
  readonly id: number
  /** The message that a receive has taken. `done` is set when it is taken for good. */
  held: { readonly place: number; readonly id: number } | undefined
  done: boolean
  result: Record<string, Json>
}

/** Four processes work on one queue. Each operation takes effect at some moment between its invocation and its end. */
function trueHistory(rng: Random): QueueHistory {
  const built = builder()
  const items = new Map<number, { readonly place: number; readonly id: number }>()
  const attempts = new Map<number, number>()
  const processes = [0, 1, 2, 3]
  const doing = new Map<number, Doing>()
  const first = () => [...items.values()].sort((a, b) => a.place - b.place)[0]
  let ids = 0
  let places = 0
  const goOn = (op: Doing): void => {
    if (op.f === 'publish') {
      items.set(op.id, { place: places++, id: op.id })
      op.done = true
    } else if (op.f === 'length') {
      op.result = { queue, length: items.size }
      op.done = true
    } else if (op.held === undefined) {
      op.held = first()
      op.done = op.held === undefined
      if (op.held === undefined) return
      items.delete(op.held.id)
      attempts.set(op.held.id, (attempts.get(op.held.id) ?? 0) + 1)
    } else if (rng.chance(0.15)) {
      items.set(op.held.id, op.held)
      op.held = undefined
    } else {
      op.result = { queue, id: op.held.id, attempt: attempts.get(op.held.id)! }
      op.done = true
    }
  }
  for (let i = 0; i < 160; i++) {
    const slot = rng.below(4)
    const process = processes[slot]!
    const op = doing.get(slot)
    if (op === undefined) {
      const drawn = rng.next()
      const f = drawn < 0.45 ? 'publish' : drawn < 0.6 ? 'length' : 'receive'
      const made: Doing = { f, id: f === 'publish' ? ids++ : -1, held: undefined, done: false, result: { queue } }
      built.invoke(process, f, f === 'publish' ? { queue, id: made.id } : { queue })
      doing.set(slot, made)
    } else if (rng.chance(0.04)) {
      // The result is unknown. The operation keeps the message that it holds, or requeues it at once.
      if (!op.done && op.f === 'publish' && rng.chance(0.5)) goOn(op)
      if (op.held !== undefined && rng.chance(0.5)) items.set(op.held.id, op.held)
      if (op.held !== undefined && rng.chance(0.5)) {
        built.info(process, { queue, id: op.held.id, attempt: attempts.get(op.held.id)! })
      } else built.info(process)
      processes[slot] = process + 4
      doing.delete(slot)
    } else if (op.done) {
      built.ok(process, op.f === 'publish' ? undefined : op.result)
      doing.delete(slot)
    } else goOn(op)
  }
  for (const [slot, op] of doing) {
    while (!op.done) goOn(op)
    built.ok(processes[slot]!, op.f === 'publish' ? undefined : op.result)
  }
  const got: { id: number; attempt: number }[] = []
  for (let next = first(); next !== undefined; next = first()) {
    items.delete(next.id)
    got.push({ id: next.id, attempt: (attempts.get(next.id) ?? 0) + 1 })
  }
  return built.end(...got)
}
