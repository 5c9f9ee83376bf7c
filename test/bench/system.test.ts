import { spawn } from 'node:child_process'
import { expect, it, onTestFinished } from 'vitest'
import { cpuSeconds, machineTime, meterCpu, stolenTimeWarning } from '../../bench/stats/system.ts'

it('warns if the host took a twentieth of the time of a run, whatever it took before', () => {
  const before = { total: 1_000, idle: 0, stolen: 500 }
  expect(stolenTimeWarning(before, { total: 2_000, idle: 0, stolen: 549 })).toBeUndefined()
  expect(stolenTimeWarning(before, { total: 2_000, idle: 0, stolen: 750 })).toContain('took 25 % of the CPU time')
  expect(stolenTimeWarning(before, before)).toBeUndefined()
})

it('reads the idle and the stolen time of all cores, and does not count the time of guests twice', () => {
  const stat = 'cpu  1 2 4 8 16 32 64 128 256 512\ncpu0 1 1 1 1 1 1 1 1 1 1\n'
  expect(machineTime(stat)).toEqual({ total: 255, idle: 24, stolen: 128 })
})

it('meters the CPU time of all processes, and of the one that was busiest since the meter began', () => {
  const idle = spawn('sleep', ['600'])
  onTestFinished(() => void idle.kill())
  const cpu = meterCpu([idle.pid!, process.pid, process.pid])
  const before = cpuSeconds([process.pid])
  while (cpuSeconds([process.pid]) < before + 0.2);
  const { total, busiest } = cpu()
  expect(busiest).toBeGreaterThan(0.19)
  expect(total / busiest).toBeCloseTo(2, 0)
})
