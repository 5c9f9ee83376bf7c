// @needs programs
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { fakeClockLaunch, findFakeTime, setFakeClock } from '../../../jepsen-lite/files/fake-clock.ts'
import { eventually } from '../../support/eventually.ts'
import { realDiskFolder } from '../../support/place.ts'

/** Sends the time of both clocks repeatedly. */
const reporter = `setInterval(() => process.send({ wall: Date.now(), steady: performance.now() }), 20)`

let folder: string
let child: ChildProcess | undefined

beforeEach(() => {
  folder = realDiskFolder()
})

afterEach(() => {
  child?.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true })
})

describe('a fake clock', () => {
  it('jumps, drifts from where it is, and comes back, while the monotonic clock goes on', async () => {
    const file = path.join(folder, 'clock')
    // Without the library there must be an error. The rest can only be tested with it.
    if (findFakeTime() === undefined)
      return void expect(() => fakeClockLaunch(file)).toThrow('libfaketime is not installed')
    const { env } = fakeClockLaunch(file)
    const startedAt = Date.now()
    child = spawn(process.execPath, ['-e', reporter], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    /** The difference to the real time in milliseconds, and the clock's rate. */
    const seen = { offMs: 0, steady: 0, rates: [] as number[] }
    let last: { wall: number; steady: number } | undefined
    child.on('message', (now: { wall: number; steady: number }) => {
      seen.offMs = now.wall - Date.now()
      if (last !== undefined) {
        // Had the monotonic clock jumped too, this would be an hour.
        expect(now.steady - last.steady).toBeLessThan(600_000)
        seen.rates = [...seen.rates.slice(-9), (now.wall - last.wall) / (now.steady - last.steady)]
      }
      seen.steady = now.steady
      last = now
    })
    const isOff = (byMs: number) => Math.abs(seen.offMs - byMs) < 5_000
    const polling = { withinMs: 15_000 }
    await eventually(() => seen.steady > 0 && isOff(0), polling)
    setFakeClock(file, { offsetMs: 3_600_000, rate: 1, startedAt })
    await eventually(() => isOff(3_600_000), polling)
    setFakeClock(file, { offsetMs: -3_600_000, rate: 5, startedAt })
    await eventually(() => seen.offMs < -3_500_000 && seen.rates.every((rate) => rate > 4 && rate < 6), polling)
    setFakeClock(file, { offsetMs: 0, rate: 1, startedAt })
    await eventually(() => isOff(0) && seen.rates.every((rate) => rate > 0.5 && rate < 2), polling)
  })
})
