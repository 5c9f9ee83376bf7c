/** The effects of the option `ca`: which callers are asked for a certificate, and which CAs are trusted. */
import { once } from 'node:events'
import { connect as connectTcp } from 'node:net'
import { Duplex } from 'node:stream'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { describe, expect, it } from 'vitest'
import { fetchAdmin } from '../../node/cli/connect/admin-client.ts'
import { offersProtocols } from '../../node/net/tls/client-hello.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { issue, TlsFiles } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const files = new TlsFiles()
const root = await issue('root')
const issuing = await issue('issuing', { by: root, isCa: true })
const member = await issue('member', { by: issuing })

describe('an intermediate CA', () => {
  it('is enough for members, clients and commands', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ tls: files.write('member', [member], [issuing]) }, 2))
    const { url } = mesh.node('n1')
    const trust = { tls: { ca: issuing.pem } }
    const client = await mesh.clientOf([url], trust)
    await expect(client.publish('a', 1, { requireQueue: false })).resolves.toHaveProperty('id')
    expect(await fetchAdmin(url, '/readyz', trust)).toMatchObject({ ok: true })
  })

  it('does not let in members of another CA below the same root', async () => {
    const sibling = await issue('sibling', { by: root, isCa: true })
    const stranger = await issue('stranger', { by: sibling })
    const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 2))
    const lines: string[] = []
    const note = (_: string, fields?: object) => void lines.push(JSON.stringify(fields ?? {}))
    const logger = { debug() {}, info() {}, warn: note, error: note }
    await mesh.startNode('n1', { tls: files.write('member', [member], [issuing]), logger })
    await mesh.startNode('n2', { tls: files.write('stranger', [stranger, sibling, root], [issuing, root]) })
    await eventually(() => lines.some((line) => line.includes('the certificate of the caller is refused')))
    expect(mesh.node('n1').status().members[1]).toMatchObject({ connected: false })
  })
})

describe('a node with a CA', () => {
  /**
   * Resolves with the types of the node's handshake messages up to ServerHelloDone. TLS 1.2 does not encrypt them. The
   * ClientHello leaves in pieces of `pieceBytes`.
   */
  async function messagesTo(url: string, options: ConnectionOptions, pieceBytes = Infinity): Promise<number[]> {
    const tcp = connectTcp({ host: '127.0.0.1', port: Number(new URL(url).port), noDelay: true })
    const received: Buffer[] = []
    const socket = new Duplex({
      read() {},
      async write(bytes: Buffer, _, done) {
        for (let at = 0; at < bytes.length; at += pieceBytes) {
          tcp.write(bytes.subarray(at, at + pieceBytes))
          await new Promise(setImmediate)
        }
        done()
      },
    })
    tcp.on('data', (bytes: Buffer) => received.push(bytes) && socket.push(bytes))
    await once(connectTls({ socket, maxVersion: 'TLSv1.2', rejectUnauthorized: false, ...options }), 'secureConnect')
    tcp.destroy()
    const bytes = Buffer.concat(received)
    const types: number[] = []
    for (let at = 0; types.at(-1) !== 14; at += 5 + bytes.readUInt16BE(at + 3)) types.push(bytes[at + 5]!)
    return types
  }
  const CERTIFICATE_REQUEST = 13

  it('asks members for a certificate, and no browsers', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ tls: files.write('member', [member], [issuing]) }, 1))
    const { url } = mesh.node('n1')
    for (const pieceBytes of [Infinity, 3]) {
      expect(await messagesTo(url, {}, pieceBytes)).toContain(CERTIFICATE_REQUEST)
      expect(await messagesTo(url, { ALPNProtocols: ['h2', 'http/1.1'] }, pieceBytes)).not.toContain(
        CERTIFICATE_REQUEST,
      )
    }
  })

  it('closes the connection of a caller that hangs up in the middle of its hello', async () => {
    const tls = files.write('member', [member], [issuing])
    const mesh = closeAfterTest(await LoopbackMesh.start({ tls, handshakeTimeoutMs: 600_000 }, 1))
    for (const bytes of [[], [0x16, 3, 1, 0, 200, 1]]) {
      const socket = connectTcp({ host: '127.0.0.1', port: Number(new URL(mesh.url('n1')).port) }).end(
        Uint8Array.from(bytes),
      )
      expect(await once(socket.resume(), 'close')).toEqual([false])
    }
  })

  it('treats a truncated ClientHello as one without ALPN', () => {
    for (let length = 0; length < 80; length++) {
      expect(offersProtocols(Buffer.from([0x16, 3, 1, 0, length, ...Array(length).fill(1)]))).toBe(false)
    }
  })
})
