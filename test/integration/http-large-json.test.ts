import { expect, it, onTestFinished, vi } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { LoopbackMesh } from './mesh.ts'

it('a large JSON body arrives as its value, and the node never parses it in one piece', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const queue = (await mesh.clientOf(mesh.urls)).queue('large')
  await queue.declare()
  await queue.bind('large')
  const value = Array.from({ length: 20_000 }, (_, id) => ({ id, name: `"ü" ${id}` }))
  const body = JSON.stringify(value)
  const post = (body: string) => {
    const headers = { 'content-type': 'application/json', 'meshmq-header-a': 'b' }
    return fetch(`${mesh.url('n1').replace('ws', 'http')}/publish/large`, { method: 'POST', headers, body })
  }
  const parse = vi.spyOn(JSON, 'parse')
  onTestFinished(() => parse.mockRestore())
  expect((await post(body)).status).toBe(200)
  expect(parse.mock.calls.some(([text]) => text === body)).toBe(false)
  const [message] = await queue.receive({ waitMs: 10_000 })
  expect([message!.body, message!.headers, message!.contentType]).toEqual([value, { a: 'b' }, undefined])
  const refused = await post(`${body}]`)
  expect([refused.status, await refused.text()]).toEqual([400, expect.stringContaining(`position ${body.length}`)])
})
