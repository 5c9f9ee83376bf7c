/** Waking a blocked command takes the same work, however many others wait for its key. */
import { setImmediate } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Blocked, POP, Waiters } from '../../../node/adapters/redis/execution/waiters.ts'
import type { SessionView } from '../../../node/adapters/shared/session-view.ts'
import { systemClock } from '../../../node/base/clock.ts'
import { WriteScheduler } from '../../../node/base/write-scheduler.ts'

const view = { may: () => true, whyUnusable: () => undefined, describeKey: () => undefined } as unknown as SessionView

/** 100 commands are blocked on one key. `seen.visits` counts how often one of them is examined. */
async function blockedOnOneKey(competition: string | undefined) {
  let notify = () => {}
  const watch = (_: string, onChange: () => void) => {
    notify = onChange
    return () => {}
  }
  const waiters = new Waiters({ watch }, new WriteScheduler(systemClock))
  const seen = { messages: 0, visits: 0, woken: [] as number[] }
  const fields = new Blocked({ names: ['key'], timeoutMs: 0, competition, available: () => seen.messages, args: [] })
  const blocked = Object.defineProperty(fields, 'available', {
    get() {
      seen.visits++
      return () => seen.messages
    },
  })
  const all = Array.from({ length: 100 }, () => waiters.add(blocked, view))
  const block = (i: number) => void all[i]!.next(blocked).then(() => seen.woken.push(i))
  onTestFinished(() => {
    for (const waiter of all) waiter.end()
  })
  for (const i of all.keys()) block(i)
  await setImmediate()
  seen.visits = 0
  const push = (messages: number) => {
    seen.messages = messages
    notify()
    return setImmediate()
  }
  return { all, seen, block, push }
}

it('A push wakes as many of the oldest pops as it has elements, and examines no others', async () => {
  const { seen, push } = await blockedOnOneKey(POP)
  await push(2)
  expect(seen.woken).toEqual([0, 1])
  expect(seen.visits).toBeLessThanOrEqual(3)
})

it('A new entry wakes every XREAD, and one that blocks again does not examine the others', async () => {
  const { all, seen, block, push } = await blockedOnOneKey(undefined)
  await push(1)
  expect(seen.woken).toEqual([...all.keys()])
  Object.assign(seen, { messages: 0, visits: 0 })
  block(7)
  await setImmediate()
  expect(seen.visits).toBe(1)
})
