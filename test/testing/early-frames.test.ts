import { expect, it } from 'vitest'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

it('A node in the same process gets a full frame of publishes before the turn ends, and the rest then', async () => {
  const client = await closeAfterTest(await TestMesh.start()).connect({ logger: false })
  const queue = client.queue('q')
  await queue.declare()
  const abort = new AbortController()
  const sends = Array.from({ length: 5 }, () => queue.send(new Uint8Array(100_000), { signal: abort.signal }))
  abort.abort()
  const outcomes = await Promise.all(sends.map((sending) => sending.catch(({ outcome }) => outcome)))
  expect(outcomes).toEqual(['unknown', 'unknown', 'unknown', 'not-applied', 'not-applied'])
})
