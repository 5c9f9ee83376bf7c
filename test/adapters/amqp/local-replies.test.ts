import { expect, it } from 'vitest'
import type { Content } from '../../../node/adapters/amqp/codec/types.ts'
import { Answers } from '../../../node/adapters/amqp/methods/local-replies.ts'

it('An answer goes straight to a requester that is there, from a user who has the right to it', () => {
  const answers = new Answers((user, address) => user === 'ann' && address === 'here')
  const answer: Content = { properties: new Uint8Array(), body: new Uint8Array(1) }
  const taken: Content[] = []
  const stop = answers.await('here', (content) => taken.push(content) === 1)
  expect(answers.pass('ann', 'elsewhere', answer)).toBe(false)
  expect(answers.pass('bob', 'here', answer)).toBe(false)
  expect(taken).toEqual([])
  expect(answers.pass('ann', 'here', answer)).toBe(true)
  expect(taken).toEqual([answer])
  // The requester takes no more.
  expect(answers.pass('ann', 'here', answer)).toBe(false)
  stop()
  expect(answers.pass('ann', 'here', answer)).toBe(false)
  expect(taken).toHaveLength(2)
})
