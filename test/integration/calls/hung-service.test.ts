/** Callers without a login share one session, and the calls of a client share its own. */
import { expect, it } from 'vitest'
import type { MeshError } from '../../../client/index.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { LoopbackMesh } from '../mesh.ts'
import { HOUR_MS, httpClient } from './support.ts'

const MEGABYTE = 'x'.repeat(1_000_000)

it.each(['HTTP', 'the SDK'])('a service that hangs gets no calls to another one refused, over %s', async (way) => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const [service, client, http] = [await mesh.client('n1'), await mesh.client('n1'), httpClient(mesh.url('n1'))]
  const released = Promise.withResolvers<number>()
  let begun = 0
  await service.respond('slow.*', () => {
    begun++
    return released.promise
  })
  await service.respond('fast', () => 1)
  async function call(topic: string): Promise<unknown> {
    if (way === 'HTTP') {
      const response = await http.post(`/request/${topic}?timeoutMs=${HOUR_MS}`, JSON.stringify(MEGABYTE))
      const body = await response.json()
      return body.error?.code ?? body
    }
    return await client.request(topic, MEGABYTE, { timeoutMs: HOUR_MS }).then(
      ({ body }) => body,
      ({ code }: MeshError) => code,
    )
  }
  const outcomes: unknown[] = []
  for (let i = 1; i <= 40; i++) {
    void call(`slow.${i}`).then((outcome) => outcomes.push(outcome))
    await eventually(() => begun + outcomes.length === i)
  }
  expect(new Set(outcomes)).toEqual(new Set(['Overloaded']))
  expect(await call('fast')).toBe(1)
  released.resolve(1)
  await eventually(() => outcomes.length === 40)
})
