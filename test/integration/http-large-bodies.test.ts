import { once } from 'node:events'
import { request } from 'node:http'
import { expect, it, onTestFinished } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024

it('a node rejects a large body while it holds too many, reads it to its end, and recovers', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const url = `${mesh.url('n1').replace('ws', 'http')}/publish/large?requireQueue=false`
  const post = async (bytes: number) => (await fetch(url, { method: 'POST', body: new Uint8Array(bytes) })).status
  const body = new Uint8Array(15 * MIB)
  // These never send their last byte.
  const unfinished = Array.from({ length: 4 }, () => {
    const upload = request(url, { method: 'POST', headers: { 'content-length': body.length + 1 } })
    onTestFinished(() => void upload.destroy())
    return upload.on('error', () => {})
  })
  const responses = unfinished.map((upload) => once(upload, 'response'))
  const written = unfinished.map((upload) => new Promise((resolve) => upload.write(body, resolve)))
  const [response] = await Promise.any(responses)
  expect(response.statusCode).toBe(503)
  await Promise.all(written)
  expect(await post(1_000)).toBe(200)

  for (const upload of unfinished) upload.destroy()
  await eventually(async () => (await post(body.length)) === 200)
  for (let i = 0; i < 3; i++) expect(await post(body.length)).toBe(200)
})
