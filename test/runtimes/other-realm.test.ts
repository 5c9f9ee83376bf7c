/** Errors and values of another realm, as those of Node's modules are under Jest. The packaging check runs Jest itself. */
import { runInNewContext } from 'node:vm'
import { expect, it, onTestFinished } from 'vitest'
import { TestMesh } from '../../node/testing/index.ts'
import { errorText } from '../../wire/error-text.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../wire/message/message.ts'

const aggregate = () => runInNewContext("new AggregateError([new RangeError('one'), new Error('two')])")

it('errors have their text', () => {
  expect(errorText(runInNewContext("new Error('no such file')"))).toBe('no such file')
  expect(errorText(aggregate())).toBe('one, two')
})

it('errors keep their aggregated errors in a body', () => {
  const received = decodeBody(decodeMessage(encodeMessage(aggregate(), undefined)).body) as AggregateError
  expect(received).toBeInstanceOf(AggregateError)
  expect(received.errors).toEqual([new RangeError('one'), new Error('two')])
})

it('a Map of another realm gives the headers of a message', async () => {
  const mesh = await TestMesh.start()
  onTestFinished(() => mesh.close())
  const queue = (await mesh.connect()).queue('jobs')
  await queue.declare()
  await queue.send(1, { headers: runInNewContext("new Map([['tenant', 'a']])") })
  expect((await queue.receive()).map(({ headers }) => headers)).toEqual([{ tenant: 'a' }])
})
