import { expect, it } from 'vitest'
import { CustomerWarnings } from '../../node/replica/customer-warnings.ts'

it('logs each kind of loss once a minute for a customer, and for at most 100 customers', () => {
  const lines: Record<string, string>[] = []
  const warnings = new CustomerWarnings((_, fields) => lines.push(fields))
  const deleted = (customer: string, nowMs: number) =>
    warnings.add({ type: 'deadLettersDeleted', customer, count: 1 }, nowMs)
  for (const nowMs of [0, 59_999]) deleted('ann', nowMs)
  warnings.add({ type: 'slowConsumerEnded', customer: 'ann', publisher: 'shop' }, 59_999)
  deleted('ann', 60_000)
  expect(lines).toEqual([{ customer: 'ann' }, { customer: 'ann', publisher: 'shop' }, { customer: 'ann' }])
  for (let i = 0; i < 200; i++) deleted(`customer${i}`, 60_000)
  expect(lines).toHaveLength(102)
})
