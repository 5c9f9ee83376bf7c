import { expect, it } from 'vitest'
import { machineTime, stolenTimeWarning } from '../../bench/system.ts'

it('warns if the host took a twentieth of the time of a run, whatever it took before', () => {
  const before = { total: 1_000, idle: 0, stolen: 500 }
  expect(stolenTimeWarning(before, { total: 2_000, idle: 0, stolen: 549 })).toBeUndefined()
  expect(stolenTimeWarning(before, { total: 2_000, idle: 0, stolen: 750 })).toContain('took 25 % of the CPU time')
  expect(stolenTimeWarning(before, before)).toBeUndefined()
})

it.runIf(process.platform === 'linux')('reads the stolen time as a part of the whole', () => {
  const { total, idle, stolen } = machineTime()
  expect(stolen).toBeGreaterThanOrEqual(0)
  expect(idle + stolen).toBeLessThan(total)
})
