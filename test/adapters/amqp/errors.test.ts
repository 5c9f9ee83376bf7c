// @needs nothing
/** The mapping of errors to AMQP reply codes. */
import { expect, it } from 'vitest'
import { AmqpError } from '../../../node/adapters/amqp/codec/errors.ts'
import { asAmqpError } from '../../../node/adapters/amqp/errors.ts'
import { MeshError } from '../../../wire/errors.ts'

it.each([
  ['Forbidden', 403],
  ['Validation', 406],
  ['DiskFull', 506],
  ['NoQuorum', 320],
  ['Protocol', 541],
] as const)('%s of the cluster is %i for the client, with the text of the cluster', (code, replyCode) => {
  const error = asAmqpError(new MeshError(code, 'why'))
  expect(error).toBeInstanceOf(AmqpError)
  expect(error).toMatchObject({ code: replyCode, replyText: expect.stringContaining('why') })
})

it('an internal error is not converted, so that the connection logs it', () => {
  const bug = new TypeError('undefined is not a function')
  expect(asAmqpError(bug)).toBe(bug)
})
