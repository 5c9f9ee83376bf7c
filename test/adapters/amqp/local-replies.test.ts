// @needs nothing
import { expect, it } from 'vitest'
import type { Content } from '../../../node/adapters/amqp/codec/types.ts'
import { LocalReplies } from '../../../node/adapters/amqp/methods/local-replies.ts'

it('a reply goes directly to a registered requester, if the sender has the permission', () => {
  const answers = new LocalReplies((user, address) => user === 'ann' && address === 'here')
  const answer: Content = { properties: new Uint8Array(), body: new Uint8Array(1) }
  const taken: Content[] = []
  const stop = answers.register('here', (content) => taken.push(content) === 1)
  expect(answers.pass('ann', 'elsewhere', answer)).toBe(false)
  expect(answers.pass('bob', 'here', answer)).toBe(false)
  expect(taken).toEqual([])
  expect(answers.pass('ann', 'here', answer)).toBe(true)
  expect(taken).toEqual([answer])
  // The requester accepts no more replies.
  expect(answers.pass('ann', 'here', answer)).toBe(false)
  stop()
  expect(answers.pass('ann', 'here', answer)).toBe(false)
  expect(taken).toHaveLength(2)
})
