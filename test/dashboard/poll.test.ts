// @needs nothing
/** Tests when a page repeats its requests, and since when it counts as out of date. */
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { ONCE, Poll, type Polled, pageStaleness } from '../../dashboard/poll.ts'
import { MeshError } from '../../wire/errors.ts'

const timeout = new MeshError('Timeout', 'no answer')
const after = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

beforeEach(() => {
  vi.useFakeTimers({ now: 0 })
  vi.stubGlobal('document', new EventTarget())
})

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Returns the times at which the requests begin, and the answers that the page gets. */
function poll(everyMs: number, load: ConstructorParameters<typeof Poll>[0]) {
  const [starts, shown] = [[] as number[], [] as Polled<unknown>[]]
  const started = new Poll(
    (...args) => {
      starts.push(Date.now())
      return load(...args)
    },
    everyMs,
    (answer) => shown.push(answer),
  )
  onTestFinished(() => started.end())
  return { starts, shown }
}

it('Slow answers at most double the interval', async () => {
  const { starts } = poll(1_000, () => after(1_800))
  await vi.advanceTimersByTimeAsync(7_000)
  expect(starts).toEqual([0, 2_800, 6_600])
})

it('An unanswered request is repeated soon, unless the node answers others', async () => {
  const { starts } = poll(3_000, () => after(2_000).then(() => Promise.reject(timeout)))
  await vi.advanceTimersByTimeAsync(3_000)
  poll(1_000, async () => 'status')
  await vi.advanceTimersByTimeAsync(8_000)
  expect(starts).toEqual([0, 2_500, 10_500])
})

it.each([
  ['one slow failure', 1, 3_000, 3_500],
  ['several quick failures', 3, 400, 2_700],
])('A rare request does not keep the page stale for its interval after %s', async (_, failures, failMs, lastMs) => {
  poll(100, async () => 'status')
  const { starts } = poll(15_000, async () => failures-- > 0 && after(failMs).then(() => Promise.reject(timeout)))
  await vi.advanceTimersByTimeAsync(4_000)
  expect([starts.at(-1), pageStaleness()]).toEqual([lastMs, undefined])
})

it('An outage keeps its time, and its end refreshes everything', async () => {
  let isDown = false
  const load = async () => isDown && Promise.reject(timeout)
  const [, rare] = [poll(1_000, load), poll(60_000, load), poll(7_200, load)]
  await vi.advanceTimersByTimeAsync(4_100)
  isDown = true
  await vi.advanceTimersByTimeAsync(3_200)
  expect(pageStaleness()?.since).toEqual(new Date(4_000))
  isDown = false
  await vi.advanceTimersByTimeAsync(500)
  expect([pageStaleness(), rare.starts[1]]).toEqual([undefined, 7_500])
})

it('A long read is repeated until it ends, and the page is current from its first report on', async () => {
  const { starts, shown } = poll(ONCE, async (_, report) => {
    await after(10)
    report('some')
    await after(1_000)
    if (starts.length === 1) throw timeout
    return 'all'
  })
  await vi.advanceTimersByTimeAsync(1_100)
  expect(pageStaleness()).toBeDefined()
  await vi.advanceTimersByTimeAsync(500)
  expect(pageStaleness()).toBeUndefined()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(shown.map(({ value }) => value)).toEqual(['some', 'some', 'all'])
})
