import { expect, it } from 'vitest'
import { runCli } from './run-cli.ts'

it.each([
  [['declare', 'a', 'durable'], 'It must be setting=value.'],
  [['declare', 'a', 'durabel=true'], "durabel: there is no such option; did you mean 'durable'?"],
  [['declare', 'a', 'durable=yes'], 'durable must be true or false.'],
  [['set', 'a', 'durable=true'], 'durable cannot change, so only declare can set it.'],
  [['set', 'a', 'visibilityTimeoutMs=2d'], 'visibilityTimeoutMs must be a whole number from 1 to 86400000.'],
  [['set', 'a', 'ttlMs=soon'], 'ttlMs must be a duration such as 30s or 1h, or whole milliseconds.'],
  [['set', 'a', 'rate={"count":1,"perMs":"1x"}'], 'perMs must be a duration such as'],
  [['set', 'a', 'maxAttempts=5s'], 'maxAttempts must be a whole number from 1 to 10000.'],
  [['declare', 'a', 'retry=1,2,3,4'], 'retry must have three numbers at most: initialMs,factor,maxMs.'],
  [['declare', 'a', 'retry=5s,2s'], 'retry.factor must be a whole number from 1 to 100.'],
  [['declare', 'a', 'durable=null'], 'durable must be true or false.'],
  [['set', 'a'], "missing required argument 'setting=value'"],
])('meshmq queue %j is refused before it connects', async (args, message) => {
  const { code, stderr } = await runCli(['queue', ...args], { environment: { MESHMQ_SERVERS: 'ws://127.0.0.1:1' } })
  expect(code).toBe(2)
  expect(stderr).toContain(message)
})
