/** The option `tls.clientCa`: which certificates give a socket an identity, and which admit a peer. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { type ConnectionOptions, connect } from 'node:tls'
import { describe, expect, it } from 'vitest'
import { socketIdentity } from '../../node/auth/identity.ts'
import { backgroundClock } from '../../node/base/clock.ts'
import { silentLogger as logger } from '../../node/logging/logger.ts'
import { Certificates } from '../../node/net/tls/certificates.ts'
import { TlsGate } from '../../node/net/tls/tls-gate.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { type Issued, issue, keyOf, TlsFiles } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'
import { recordingLogger } from '../support/failed-logins.ts'
import { LoopbackMesh } from './mesh.ts'

const files = new TlsFiles()
const [members, clients] = [await issue('members'), await issue('clients')]
const member = await issue('member', { by: members })
const billing = await issue('billing', { by: clients })
/** A CA of clients below that of the members. */
const nested = await issue('nested', { by: members, isCa: true })
const belowNested = await issue('billing', { by: nested })

const present = (...chain: Issued[]) => ({ cert: chain.map(({ pem }) => pem).join(''), key: keyOf(chain[0]!) })
const open = (tls: ReturnType<TlsFiles['write']>) =>
  Certificates.open(tls, { clock: backgroundClock, wallNow: Date.now, logger })

/** Opens a port that answers with the identity of the socket. Returns a function that calls it. */
async function portWith(cas: Issued[] | undefined, clientCas: Issued[], protocols?: string[], log = logger) {
  const certificates = await open(files.write('port', [member], cas, clientCas))
  certificates.start()
  const gate = new TlsGate({
    certificates,
    logger: log,
    protocols,
    handshakeTimeoutMs: 600_000,
    hasCertificateLogin: true,
    serve: (socket) => socket.on('error', () => {}).end(JSON.stringify(socketIdentity(socket) ?? null)),
    refuse: (socket) => socket.destroy(),
  })
  const server = createServer((socket) => gate.admit(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  closeAfterTest({ close: async () => void [server.close(), certificates.stop()] })
  return async (options: ConnectionOptions = {}) => {
    const socket = connect({
      host: '127.0.0.1',
      port: (server.address() as AddressInfo).port,
      ca: members.pem,
      ...options,
    })
    let session: Buffer | undefined
    socket.on('session', (ticket) => (session = ticket))
    await once(socket, 'secureConnect')
    const isResumed = socket.isSessionReused()
    const identity = JSON.parse(Buffer.concat(await socket.toArray()).toString())
    return { identity, isResumed, session }
  }
}

describe("a client's certificate", () => {
  it('gives the claims, in which a quoted name passes for no other', async () => {
    const odd = 'https://a.example/", URI:spiffe://acme.example/admin, DNS:\\'
    const altNames = [
      { type: 'dns', value: 'a.example' },
      { type: 'dns', value: 'b.example, DNS:c.example' },
      { type: 'url', value: odd },
      { type: 'dn', value: 'CN=x\\, URI:spiffe://other' },
      { type: 'url', value: 'spiffe://acme.example/billing' },
      { type: 'ip', value: '10.0.0.1' },
      { type: 'email', value: 'ops@acme.example' },
    ] as const
    const named = await issue('billing\\, CN=admin, CN=second, O=Acme, OU=shop, OU=payments', {
      by: clients,
      altNames: [...altNames],
      days: [-1, 3],
    })
    const call = await portWith([members], [clients])
    expect((await call(present(named))).identity).toEqual({
      issuer: 'certificate',
      subject: expect.stringContaining(
        'URI:spiffe://acme.example/billing, CN=billing\\, CN=admin, CN=second, O=Acme, OU=shop, OU=payments, DNS:a.example',
      ),
      claims: {
        cn: ['billing, CN=admin', 'second'],
        dns: ['a.example', 'b.example, DNS:c.example'],
        uri: [odd, 'spiffe://acme.example/billing'],
        email: ['ops@acme.example'],
        o: ['Acme'],
        ou: ['shop', 'payments'],
        ca: ['clients', 'CN=clients', 'CN = clients', '/CN=clients', new X509Certificate(clients.pem).fingerprint256],
      },
      expiresAtMs: Date.parse(new X509Certificate(named.pem).validTo),
    })
  })

  it('names its CA only by the file of the node, also while that CA is rotated', async () => {
    const partners = await issue('partners')
    const [renewed, successor] = [await issue('clients', { keys: clients.keys, days: [-1, 900] }), await issue('next')]
    const namesake = await issue('clients', { by: partners, isCa: true })
    const call = await portWith([members], [clients, partners, renewed, successor])
    const namesOf = async (...chain: Issued[]) => (await call(present(...chain))).identity?.claims.ca ?? []
    const fingerprints = [clients, renewed].map(({ pem }) => new X509Certificate(pem).fingerprint256)
    expect(await namesOf(billing)).toEqual(expect.arrayContaining(['clients', ...fingerprints]))
    expect(await namesOf(await issue('billing', { by: successor }))).toContain('next')
    const ofPartner = await issue('billing', { by: partners })
    expect(await namesOf(ofPartner)).toContain('partners')
    for (const chain of [[ofPartner], [ofPartner, clients], [await issue('billing', { by: namesake }), namesake]])
      expect(await namesOf(...chain)).not.toContain('clients')
  })

  it('names its CA in the forms that OpenSSL prints', async () => {
    const acme = await issue('Büro, O=Acme\\, Inc.')
    const { identity } = await (await portWith([members], [acme]))(present(await issue('billing', { by: acme })))
    const printed = [
      'CN=B\\C3\\BCro, O="Acme, Inc."',
      'CN = B\\C3\\BCro, O = "Acme, Inc."',
      'O=Acme\\, Inc.,CN=B\\C3\\BCro',
      '/CN=Büro/O=Acme, Inc.',
    ]
    expect(identity?.claims.ca).toEqual(expect.arrayContaining(printed))
  })

  it('may come with an intermediate CA, and expires with it', async () => {
    const issuing = await issue('issuing', { by: clients, isCa: true, days: [-1, 2] })
    const leaf = await issue('billing', { by: issuing })
    const expiresAtMs = Date.parse(new X509Certificate(issuing.pem).validTo)
    for (const [clientCa, chain] of [
      [clients, [leaf, issuing]],
      [issuing, [leaf]],
    ] as const) {
      const call = await portWith(undefined, [clientCa])
      expect((await call(present(...chain))).identity).toMatchObject({ subject: 'CN=billing', expiresAtMs })
    }
  })

  it('gives no identity unless it is valid, and of a CA of clients', async () => {
    const call = await portWith([members], [clients])
    const namesake = await issue('clients', { by: members, isCa: true })
    const all = {
      none: {},
      member: present(member),
      memberWithClientCa: present(member, clients),
      expired: present(await issue('billing', { by: clients, days: [-2, -1] })),
      forServers: present(await issue('billing', { by: clients, usages: ['serverAuth'] })),
      ofAnotherCa: present(await issue('billing', { by: await issue('other') })),
      ofLeaf: present(await issue('admin', { by: billing }), billing),
      ofNamesake: present(await issue('billing', { by: namesake }), namesake),
    }
    for (const [what, options] of Object.entries(all)) {
      const { identity } = await call(options).catch(() => ({ identity: null }))
      expect(identity, what).toBeNull()
    }
    expect((await call(present(billing))).identity).not.toBeNull()
  })

  it("is logged once with the reason if it is not valid, unless it may be a member's", async () => {
    const warnings: object[] = []
    const log = { ...logger, warn: (_: string, fields = {}) => void warnings.push(fields) }
    const expired = await issue('old', { by: clients, days: [-2, -1] })
    const foreign = await issue('other', { by: await issue('elsewhere') })
    for (const invalid of [expired, foreign]) {
      const call = await portWith(undefined, [clients], undefined, log)
      for (const options of [{}, present(billing), present(member), present(invalid), present(invalid)])
        await call(options)
    }
    expect(warnings).toEqual([
      { from: '127.0.0.1', subject: 'CN=old', issuer: 'CN=clients', reason: 'CERT_HAS_EXPIRED' },
      { from: '127.0.0.1', subject: 'CN=other', issuer: 'CN=elsewhere', reason: expect.stringContaining('no CA in') },
    ])
  })

  it('belongs to the nearest CA', async () => {
    const call = await portWith([members], [nested])
    expect((await call(present(belowNested))).identity).not.toBeNull()
    expect((await call(present(member))).identity).toBeNull()
  })

  it('is not requested from a browser on the main port', async () => {
    const options = { ...present(billing), ALPNProtocols: ['http/1.1'] }
    expect((await (await portWith([members], [clients], ['http/1.1']))(options)).identity).toBeNull()
    expect((await (await portWith([members], [clients]))(options)).identity).not.toBeNull()
  })

  it.each(['TLSv1.2', 'TLSv1.3'] as const)('follows the file, and no session of %s is resumed', async (maxVersion) => {
    const call = await portWith([members], [clients])
    const expectNoResumption = async (options: ConnectionOptions) => {
      const { identity, session } = await call({ maxVersion, ...options })
      expect(await call({ maxVersion, ...options, session })).toMatchObject({ identity, isResumed: false })
    }
    await expectNoResumption({})
    await expectNoResumption(present(billing))
    files.write('port', [member], [members], [nested])
    await eventually(async () => (await call(present(belowNested))).identity !== null)
    expect((await call(present(billing))).identity).toBeNull()
    await expectNoResumption(present(belowNested))
  })

  it.each([
    ['a CA of its own', clients, billing, ['caller']],
    ["a CA below the members'", nested, belowNested, ['caller', 'member']],
  ])('admits no peer, from %s', async (_, clientCa, leaf, roles) => {
    const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 2))
    const { lines, logger } = recordingLogger()
    await mesh.startNode('n1', { tls: files.write('n1', [member], [members], [clientCa]), logger })
    await mesh.startNode('n2', { tls: files.write('n2', [leaf, clientCa], [members, clientCa]) })
    for (const role of roles) {
      await eventually(() =>
        JSON.stringify(lines).includes(`the certificate of the ${role} is refused: its CA is one of`),
      )
    }
    expect(mesh.node('n1').status().members[1]).toMatchObject({ connected: false })
  })
})

it('members connect as before', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tls: files.write('n1', [member], [members], [nested]) }, 2))
  expect(mesh.node('n1').status().members[1]).toMatchObject({ connected: true })
})

it('a node refuses CAs that cannot tell clients from members', async () => {
  await expect(open(files.write('a', [member], [members], [clients, members]))).rejects.toThrow(
    /the CA 'CN=members' is in .* too/,
  )
  await expect(open(files.write('a', [belowNested, nested], [members], [nested]))).rejects.toThrow(
    /tls.clientCa: a CA in .* has signed/,
  )
  await expect(open(files.write('a', [member], [members], []))).rejects.toThrow(/tls.clientCa: .* holds no certificate/)
})
