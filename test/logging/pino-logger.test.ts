import { pino } from 'pino'
import { expect, it } from 'vitest'
import { parseNodeOptions } from '../../node/config/config.ts'

it('gives the pino logger of an embedded node the fields and the error, also through a child', () => {
  const lines: unknown[] = []
  const given = pino({}, { write: (line: string) => void lines.push(JSON.parse(line)) })
  const cluster = { n1: 'ws://127.0.0.1:7101' }
  const { logger } = parseNodeOptions({ id: 'n1', listen: '127.0.0.1:7101', dataDir: 'data', cluster, logger: given })
  logger.child!({ peer: 'n2' }).warn('the link is lost', { error: new Error('reset'), attempts: 3 })
  expect(lines).toMatchObject([{ msg: 'the link is lost', peer: 'n2', attempts: 3, err: { message: 'reset' } }])
})
