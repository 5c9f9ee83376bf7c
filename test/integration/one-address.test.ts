/** What a node does for clients and operators that reach only one address. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { openWebSocket } from '../../client/connection/ws-socket.ts'
import { connectWith, type OpenClientSocket } from '../../client/index.ts'
import { FrameKind } from '../../wire/frame.ts'
import { decodeSessionFrame } from '../../wire/frames/session.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const TOKEN = 'the-token-of-this-test-0123456789'

function post(url: string, path: string, body: object, headers = {}, redirect: RequestRedirect = 'manual') {
  return fetch(url.replace('ws', 'http') + path, {
    method: 'POST',
    redirect,
    headers: { 'content-type': 'application/json', connection: 'close', ...headers },
    body: JSON.stringify(body),
  })
}

it.each([
  [1, [undefined, undefined]],
  [3, [undefined, true]],
])('a stopping node of %i asks a direct client and one behind a proxy to redial: %j', async (count, expected) => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ drainMs: 500 }, count))
  const proxy = createServer((front) => {
    const back = connect(Number(new URL(mesh.url('n1')).port), '127.0.0.1')
    front.on('error', () => back.destroy()).pipe(back)
    back.on('error', () => front.destroy()).pipe(front)
  })
  onTestFinished(() => void proxy.close())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const redials: unknown[] = ['no goodbye', 'no goodbye']
  for (const [i, server] of [mesh.url('n1'), `ws://127.0.0.1:${(proxy.address() as AddressInfo).port}`].entries()) {
    const open: OpenClientSocket = (url, handlers) => {
      const onFrame = (frame: Uint8Array) => {
        if (frame[0] === FrameKind.goodbye) redials[i] = (decodeSessionFrame(frame) as { redial?: true }).redial
        handlers.onFrame(frame)
      }
      return openWebSocket(url, { ...handlers, onFrame })
    }
    closeAfterTest(await connectWith(open, { servers: server, logger: false }))
  }
  await mesh.stopNode('n1')
  await eventually(() => expect(redials).toEqual(expected))
})

it('a leader with tokens refuses an anonymous caller of a node without them', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.prepare({ tokens: [TOKEN] }))
  await Promise.all([mesh.startNode('n1'), mesh.startNode('n2'), mesh.startNode('n3', { tokens: [] })])
  await mesh.ready()
  await eventually(async () => {
    const { leader } = await mesh.node('n3').status()
    if (leader === 'n3') await post(mesh.url('n3'), '/cluster/transfer', {})
    return leader === 'n1' || leader === 'n2'
  })
  expect((await post(mesh.url('n3'), '/cluster/remove', { id: 'n2' }, {}, 'follow')).status).toBe(401)
  expect((await mesh.node('n3').status()).members.map(({ role }) => role)).toEqual(['voter', 'voter', 'voter'])
})

it.each(['asked', 'leader'])('a removed %s node that is embedded answers before it fails', async (which) => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const leader = await mesh.leader()
  const asked = mesh.ids.find((id) => id !== leader)!
  const id = which === 'asked' ? asked : leader
  const failure = mesh.node(id).failed.catch((error: unknown) => error)
  // The answer to the removal usually comes before the node notices it. This operation lasts longer.
  const nobody = createServer((socket) => socket.destroy())
  onTestFinished(() => void nobody.close())
  await once(nobody.listen(0, '127.0.0.1'), 'listening')
  const url = `ws://127.0.0.1:${(nobody.address() as AddressInfo).port}`
  const adding = post(mesh.url(asked), '/cluster/add', { id: 'n9', url, timeoutMs: 3_000 }).then((each) => each.text())
  await once(nobody, 'connection')
  const removing = post(mesh.url(asked), '/cluster/remove', { id }).then((each) => each.json())
  expect(await Promise.all([removing, adding, failure])).toMatchObject([
    { voters: mesh.ids.filter((each) => each !== id) },
    expect.stringContaining("cannot reach 'n9'"),
    { message: expect.stringContaining('was removed') },
  ])
})
