import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { get } from '../support/admin.ts'
import { RawSocket } from '../support/raw-socket.ts'
import { LoopbackMesh } from './mesh.ts'

const ORIGINS = [
  'https://app.example.com',
  'chrome-extension://ddkjiahejlhfcafbddmgiahcphecmpfh',
  'moz-extension://1e6a7c3c-0d4f-4a0c-8f4e-9b1a5c0c5a11',
  'capacitor://app',
]

let mesh: LoopbackMesh
let url: string

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ tokens: ['first-token', 'second-token'], origins: ORIGINS }, 1)
  url = mesh.url('n1')
})

afterAll(() => mesh.close())

describe('a client', () => {
  it.each([{}, { token: 'wrong' }, { token: 'first-toke' }, { token: '' }])(
    'with %o is refused at once',
    async (options) => {
      // A client that tried again until its deadline would make the test hang.
      await expect(mesh.client('n1', { ...options, connectTimeoutMs: 3_600_000 })).rejects.toMatchObject({
        code: 'Unauthorized',
        outcome: 'not-applied',
      })
    },
  )

  it.each(['first-token', 'second-token'])('with %s is let in', async (token) => {
    const client = await mesh.client('n1', { token })
    await client.publish('a', 1, { requireQueue: false })
  })
})

describe('HTTP', () => {
  it.each(['/status', '/metrics'])('%s needs a token', async (path) => {
    expect((await get(url, path)).status).toBe(401)
    expect((await get(url, path, { authorization: 'Bearer wrong' })).status).toBe(401)
    expect((await get(url, path, { authorization: 'Bearer second-token' })).status).toBe(200)
  })

  it.each(['/livez', '/healthz', '/readyz'])('%s needs no token', async (path) => {
    expect((await get(url, path)).status).toBe(200)
  })
})

describe('a web page', () => {
  it.each(['https://evil.example', 'http://localhost.evil.example', 'null', 'file://', 'http://10.0.0.1'])(
    'from %s gets no socket',
    async (origin) => {
      const socket = new RawSocket(url, '/client', { origin })
      expect(await socket.ended).toMatchObject({ status: 403 })
    },
  )

  it.each(['http://localhost:3000', 'http://127.0.0.1', ...ORIGINS])('from %s gets one', async (origin) => {
    const socket = new RawSocket(url, '/client', { origin })
    expect(await socket.handshake({ token: 'first-token' })).toMatchObject({ node: 'n1' })
    socket.socket.terminate()
  })

  it('gets no peer socket, wherever it comes from', async () => {
    const socket = new RawSocket(url, '/peer', { origin: 'http://localhost:3000' })
    expect(await socket.ended).toMatchObject({ status: 403 })
  })
})

describe('a path that does not exist', () => {
  it('is answered with 404', async () => {
    expect(await new RawSocket(url, '/elsewhere').ended).toMatchObject({ status: 404 })
    expect((await get(url, '/elsewhere')).status).toBe(404)
  })
})
