/** A service on `meshmq-client`, which is a second copy of the SDK, with a client of `meshmq/testing`. */
import { expect, it } from 'vitest'
import { MeshError } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { importFreshCopy } from '../support/fresh-copy.ts'

const other = await importFreshCopy<typeof import('../../client/index.ts')>('client/index.ts')

it('acts on the errors and replies of the other copy', async () => {
  const mesh = closeAfterTest(await TestMesh.start())
  const client = await mesh.connect({ logger: false })
  class NoAddress extends other.PermanentError {}
  const mails = client.queue('mails')
  await mails.declare({ maxAttempts: 2 })
  const seen: string[] = []
  await mails.consume(({ body }) => {
    seen.push(body)
    throw body === 'never' ? new NoAddress() : new other.RetryAfterError(1_000)
  })
  await mails.sendBatch([{ body: 'never' }, { body: 'later' }])
  await mesh.advance(2_500)
  expect(seen).toEqual(['never', 'later', 'later', 'later'])
  await client.respond('price', () => other.reply(21, { headers: { currency: 'EUR' } }))
  expect(await client.request('price', {})).toMatchObject({ body: 21, headers: { currency: 'EUR' } })
})

it('recognizes the instances of the other copy, and nothing else', () => {
  class Special extends other.MeshError {}
  const error = new MeshError('Timeout', 'late')
  expect(other.MeshError).not.toBe(MeshError)
  expect([other.MeshError, Special, other.PermanentError].map((each) => error instanceof each)).toEqual([
    true,
    false,
    false,
  ])
  expect(new Special('Timeout', 'late') instanceof Special).toBe(true)
  for (const value of [null, 'x', { ...error }, Object.create(null)]) expect(value instanceof MeshError).toBe(false)
})
