import { expect, it } from 'vitest'
import { historyOf, withHistory } from '../../wire/message/dead-letter-history.ts'
import { decodeMessage, encodeMessage } from '../../wire/message/message.ts'

const death = { queue: 'q', reason: 'failed', attempts: 1, count: 1, wallMs: 5 } as const
const message = encodeMessage('job', { headers: { a: 1 } })

it('A history leaves the body and the other properties as they are', () => {
  const history = { deaths: [death], copies: 1 }
  const copy = withHistory(message, history)!
  expect([historyOf(message), historyOf(copy)]).toEqual([undefined, history])
  expect(decodeMessage(copy).properties!.headers).toEqual({ a: 1 })
  expect([...decodeMessage(copy).body]).toEqual([...decodeMessage(message).body])
})

it.each([null, { ...death, count: 0.5 }, { ...death, wallMs: 1e30 }, { ...death, topic: 7 }])(
  'A history with the record %j counts as none',
  (record) => expect(historyOf(withHistory(message, { deaths: [record as never], copies: 1 })!)).toBeUndefined(),
)
