/** The option `proxyProtocol`, behind a relay that sends the header. test/programs has the real HAProxy. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { describe, expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { issue, TlsFiles } from '../support/company-ca.ts'
import { ALL_PORTS, failedLogins, portsOf, recordingLogger } from '../support/failed-logins.ts'
import { LoopbackMesh, type MeshNodeOptions } from './mesh.ts'

const host = '127.0.0.1'
const token = 'the-token-of-the-node'
const files = new TlsFiles()
const root = await issue('root')
const member = await issue('member', { by: root })
const headerFrom = (address: string) => `PROXY TCP4 ${address} ${host} 40000 1\r\n`

async function start(options: MeshNodeOptions = {}, count = 1) {
  const { lines, logger } = recordingLogger()
  const all = {
    ...ALL_PORTS,
    tokens: [token],
    secret: 'the secret of the members',
    accessKeySecret: 's'.repeat(32),
    proxyProtocol: ['127.0.0.0/24'],
    logger,
  }
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...all, ...options }, count))
  return { mesh, lines, ports: portsOf(mesh.node('n1')) }
}

/** Returns the ports of a relay. It sends the header in one write with the client's first bytes, or before them. */
async function relay(ports: Record<string, number>, header: () => string, isJoined = true) {
  const fronts: Record<string, number> = {}
  for (const [name, port] of Object.entries(ports)) {
    const server = createServer((front) => {
      const back = connect({ host, port, noDelay: true }).on('error', () => front.destroy())
      if (!isJoined) back.write(header())
      front.on('error', () => back.destroy())
      front.once('data', (first: Buffer) => {
        back.write(Buffer.concat([Buffer.from(isJoined ? header() : ''), first]))
        front.pipe(back).pipe(front)
      })
    })
    await once(server.listen(0, host), 'listening')
    closeAfterTest({ close: async () => void server.close() })
    fronts[name] = (server.address() as AddressInfo).port
  }
  return fronts
}

/** Sends the text, and resolves with all that the node sends until it closes the connection. */
async function exchange(port: number, text: string): Promise<string> {
  const socket = connect({ host, port }).on('error', () => {})
  let received = ''
  socket.on('data', (bytes: Buffer) => (received += bytes)).write(text)
  await new Promise((resolve) => socket.once('close', resolve))
  return received
}
const probe = 'GET /readyz HTTP/1.0\r\n\r\n'

describe('a listed balancer', () => {
  it.each([
    [false, false],
    [false, true],
    [true, false],
    [true, true],
  ])("passes on the client's address on every port (TLS: %s, in one write: %s)", async (hasTls, isJoined) => {
    const { lines, ports } = await start(hasTls ? { tls: files.write('member', [member], [root]) } : {})
    let address = ''
    const target = {
      host,
      ports: await relay(ports, () => headerFrom(address), isJoined),
      tls: hasTls ? { ca: root.pem } : undefined,
    }
    for (const [i, [way, logIn]] of Object.entries(failedLogins).entries()) {
      address = `203.0.113.${i}`
      await expect(logIn(target, way)).rejects.toThrow()
      expect(lines, way).toContainEqual(expect.objectContaining({ message: 'audit', from: address }))
    }
  })

  it('has its clients listed with their addresses', async () => {
    const { mesh, ports } = await start({ tls: files.write('member', [member], [root]) })
    const { main } = await relay(ports, () => headerFrom('203.0.113.7'))
    const client = await mesh.clientOf([`wss://${host}:${main}`], { token, tls: { ca: root.pem } })
    expect(JSON.stringify(await client.admin.connections())).toContain('203.0.113.7')
  })

  it('has the logins of each client throttled apart', async () => {
    const { ports } = await start()
    const guess = (address: string, i: number) =>
      exchange(
        ports.main!,
        `${headerFrom(address)}POST /publish/a HTTP/1.0\r\nAuthorization: Basic ${btoa(`ann:${i}`)}\r\n\r\n`,
      )
    const guesses = Array.from({ length: 8 }, (_, i) => guess('203.0.113.1', i))
    expect(await Promise.race(guesses)).toContain('too many logins')
    expect(await guess('203.0.113.2', 9)).toMatch(/^HTTP\/1.1 401/)
    await Promise.all(guesses)
  })

  it('gives a client no privilege of loopback', async () => {
    await expect(start({ tokens: [] })).rejects.toThrow('tokens: must hold at least one, because proxyProtocol')
    // The default secret is public, so a client could connect as a member.
    await expect(start({ secret: undefined })).rejects.toThrow('secret: must be given, because proxyProtocol')
    const { ports } = await start()
    expect(await exchange(ports.redis!, `${headerFrom(host)}GET a\r\nQUIT\r\n`)).toMatch(/^-NOAUTH/)
  })

  it('may probe without a client', async () => {
    const { ports } = await start()
    expect(await exchange(ports.main!, `PROXY UNKNOWN\r\n${probe}`)).toMatch(/^HTTP\/1.1 200/)
  })

  it.each([
    ['a malformed header', 'PROXY TCP4 nobody\r\n', 'is malformed'],
    ['a huge header', `PROXY ${'x'.repeat(100_000)}`, 'longer than 107 bytes'],
    ['a header that never ends', 'PROXY TCP4 ', 'in time'],
    ['no header', 'PING\r\n', 'has sent no PROXY header'],
  ])('is refused with %s', async (_, text, reason) => {
    const { lines, ports } = await start(reason === 'in time' ? { handshakeTimeoutMs: 50 } : {})
    expect(await exchange(ports.redis!, text)).toBe('')
    expect(lines.at(-1)).toMatchObject({ from: host, reason: expect.stringContaining(reason) })
  })
})

describe('a listed address without a header', () => {
  it('may probe, and gets nothing else on the same connection', async () => {
    const { ports } = await start()
    const paths = ['/livez', '/healthz', '/readyz/', '/livez/../status']
    const requests = paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer ${token}\r\n`)
    const answers = await exchange(ports.main!, `${requests.join('\r\n')}Connection: close\r\n\r\n`)
    expect(answers.match(/(?<=HTTP\/1.1 )\d+/g)).toEqual(['200', '200', '200', '400'])
  })

  it.each([false, true])('may be a member, and no client (TLS: %s)', async (hasTls) => {
    const { mesh, ports } = await start(hasTls ? { tls: files.write('member', [member], [root]) } : {}, 2)
    expect(mesh.node('n1').status().members[1]).toMatchObject({ connected: true })
    const target = { host, ports, tls: hasTls ? { ca: root.pem } : undefined }
    await expect(failedLogins.http!(target, 'ann')).rejects.toThrow('HTTP 400')
    const options = { token, tls: target.tls, connectTimeoutMs: 1000, logger: false } as const
    await expect(mesh.clientOf([mesh.node('n1').url], options)).rejects.toThrow('400')
  })
})

describe('an address that is not listed', () => {
  it('connects as before, and may send no header', async () => {
    const { lines, ports } = await start({ proxyProtocol: ['192.0.2.1', '2001:db8::/32'] })
    expect(await exchange(ports.main!, probe)).toMatch(/^HTTP\/1.1 200/)
    const commands = `AUTH ${token}\r\nQUIT\r\n`
    expect(await exchange(ports.redis!, commands)).toBe('+OK\r\n+OK\r\n')
    for (const port of Object.values(ports)) {
      expect(await exchange(port, headerFrom('203.0.113.1') + commands)).toBe('')
      expect(lines.at(-1)).toMatchObject({ port, reason: expect.stringContaining('is not listed') })
    }
  })
})

it.each(['balancer', '10.0.0.0/33', '10.0.0.0/', '::/129'])('%s cannot be listed', async (text) => {
  await expect(start({ proxyProtocol: [text] })).rejects.toThrow('proxyProtocol.0: must be an IP address')
})
