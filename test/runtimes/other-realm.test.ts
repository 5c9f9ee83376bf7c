/** Errors of another realm, as those of Node's modules are under Jest. The packaging check runs Jest itself. */
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { errorText } from '../../wire/error-text.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../wire/message/message.ts'

const aggregate = () => runInNewContext("new AggregateError([new RangeError('one'), new Error('two')])")

it('have their text', () => {
  expect(errorText(runInNewContext("new Error('no such file')"))).toBe('no such file')
  expect(errorText(aggregate())).toBe('one, two')
})

it('keep their aggregated errors in a body', () => {
  const received = decodeBody(decodeMessage(encodeMessage(aggregate(), undefined)).body) as AggregateError
  expect(received).toBeInstanceOf(AggregateError)
  expect(received.errors).toEqual([new RangeError('one'), new Error('two')])
})
