import { expect, it } from 'vitest'
import { forgetsBrokers } from '../../../node/adapters/kafka/stand-ins.ts'

it("reads librdkafka's version from what a client reports", () => {
  const versions = ['2.9.1', 'v2.10.0', '12.0', '2.10.0-librdkafka-2.8.0', '1.3.0-librdkafka-2.10.0']
  expect(versions.map((version) => forgetsBrokers('librdkafka', version))).toEqual([false, true, true, false, true])
})

it('reads a version of millions of digits in linear time', () => {
  expect(forgetsBrokers('librdkafka', `${'1'.repeat(4_000_000)}-2.10`)).toBe(true)
})
