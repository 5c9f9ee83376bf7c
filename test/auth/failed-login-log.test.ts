import { expect, it } from 'vitest'
import { FailedLoginLog } from '../../node/logging/audit.ts'

it('Failed logins cannot flood the log, and the next line counts those that were left out', () => {
  const lines: unknown[] = []
  const logger = { debug() {}, info() {}, error() {}, warn: (_: string, fields?: object) => void lines.push(fields) }
  let nowMs = 0
  const log = new FailedLoginLog(logger, () => nowMs)
  for (let i = 0; i < 1_000; i++) log.add(`user${i}`, '127.0.0.1', 'password')
  nowMs = 60_000
  log.add('ann', '127.0.0.1', 'password')
  expect(lines).toHaveLength(121)
  expect(lines.at(-1)).toMatchObject({ by: 'ann', action: 'login', omitted: 880 })
})
