import { expect, it } from 'vitest'
import { LoginThrottle } from '../../node/auth/login-throttle.ts'
import { ManualClock } from '../client/support/manual-clock.ts'

const wrong = () => Promise.resolve(false)
const right = () => Promise.resolve(true)

/** Milliseconds until the attempt was checked. */
async function delayOf(clock: ManualClock, attempt: Promise<boolean>): Promise<number> {
  const startMs = clock.now()
  let isOver = false
  void attempt.finally(() => {
    isOver = true
  })
  await clock.settle()
  while (!isOver) await clock.advance(50)
  return clock.now() - startMs
}

it('After a few failures, only the same user from the same address gets a backoff, of two seconds at most', async () => {
  const clock = new ManualClock()
  const logins = new LoginThrottle(clock)
  const delays: number[] = []
  for (let i = 0; i < 10; i++) delays.push(await delayOf(clock, logins.attempt('ann', '10.0.0.1', wrong)))
  expect(delays).toEqual([0, 0, 0, 100, 200, 400, 800, 1600, 2000, 2000])
  expect(await delayOf(clock, logins.attempt('ann', '10.0.0.2', right))).toBe(0)
  expect(await delayOf(clock, logins.attempt('bob', '10.0.0.1', right))).toBe(0)
  expect(await delayOf(clock, logins.attempt('ann', '10.0.0.1', right))).toBe(2000)
  expect(await delayOf(clock, logins.attempt('ann', '10.0.0.1', right))).toBe(0)
})

it('One password is checked at a time, and addresses are served round robin', async () => {
  const clock = new ManualClock()
  const logins = new LoginThrottle(clock)
  const order: string[] = []
  let busy = 0
  const check = (name: string) => async () => {
    expect(++busy).toBe(1)
    order.push(name)
    await Promise.resolve()
    busy--
    return true
  }
  const flood = Array.from({ length: 10 }, (_, i) => logins.attempt(`user-${i}`, 'a', check(`a${i}`)))
  await Promise.all([...flood, logins.attempt('ann', 'b', check('b'))])
  expect(order.indexOf('b')).toBeLessThan(3)
  expect(order).toHaveLength(11)
})

it('A flood of attempts is rejected temporarily', async () => {
  const logins = new LoginThrottle(new ManualClock())
  const attempts = await Promise.allSettled(Array.from({ length: 6 }, () => logins.attempt('ann', 'a', right)))
  expect(attempts.filter(({ status }) => status === 'rejected')).toHaveLength(2)
  await expect(logins.attempt('ann', 'a', right)).resolves.toBe(true)
})

it('Attempts with the same password share one check, and count as one guess', async () => {
  const clock = new ManualClock()
  const logins = new LoginThrottle(clock)
  let checks = 0
  const crowd = (password: string) => {
    const check = async () => ++checks > 0 && password === 'right'
    return Promise.all(Array.from({ length: 200 }, () => logins.attempt('ann', 'a', check, password)))
  }
  const [stale, current] = await Promise.all([crowd('old'), crowd('right')])
  expect([new Set(stale), new Set(current), checks]).toEqual([new Set([false]), new Set([true]), 2])
  await crowd('old')
  expect(await delayOf(clock, logins.attempt('ann', 'a', right, 'right'))).toBe(0)
})

it('A rejection does not reveal which password is queued', async () => {
  const logins = new LoginThrottle(new ManualClock())
  const passwords = ['right', 'a', 'b', 'c', 'd', 'right']
  const attempts = await Promise.allSettled(passwords.map((each) => logins.attempt('ann', 'a', wrong, each)))
  expect(attempts.map(({ status }) => status).slice(3)).toEqual(['fulfilled', 'rejected', 'rejected'])
})

it('200 users of one address are all checked, and a flood of names is refused', async () => {
  const logins = new LoginThrottle(new ManualClock())
  const attempts = Array.from({ length: 300 }, (_, i) => logins.attempt(`user-${i}`, 'a', right, 'password'))
  const states = (await Promise.allSettled(attempts)).map(({ status }) => status)
  expect([new Set(states.slice(0, 200)), states.at(-1)]).toEqual([new Set(['fulfilled']), 'rejected'])
})
