/** `request.caller` for each kind of login, with the caller and the responder at different nodes. */
import { expect, it } from 'vitest'
import type { ConnectOptions } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { issue, keyOf, TlsFiles } from '../support/company-ca.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { LoopbackMesh } from './mesh.ts'

const files = new TlsFiles()

it("a responder gets the caller's user and whole subject, for a password, a provider's token and a certificate", async () => {
  const provider = await IdentityProvider.start()
  const [members, clients] = [await issue('members'), await issue('clients')]
  const tls = files.write('member', [await issue('member', { by: members })], [members], [clients])
  const mesh = closeAfterTest(await LoopbackMesh.prepare({ tls, tokens: ['root'], issuers: provider.issuers }, 2))
  const urlOf = (node: string) => mesh.url(node).replace('ws:', 'wss:')
  const cluster = Object.fromEntries(mesh.ids.map((id) => [id, urlOf(id)]))
  await Promise.all(mesh.ids.map((id) => mesh.startNode(id, { cluster })))
  await mesh.ready()
  const connect = (node: string, login: Partial<ConnectOptions>) =>
    mesh.clientOf([urlOf(node)], { ...login, tls: { ca: members.pem, ...login.tls }, logger: false })

  const { admin } = await connect('n1', { token: 'root' })
  const trust = { 'corp:team=billing': true, 'certificate:cn=billing': true } as const
  await admin.setUser('billing', { password: 'secret', rights: { publish: ['who'] }, trust })
  await (await connect('n2', { token: 'root' })).respond('who', ({ caller }) => caller ?? 'nobody')

  // Logs and listings cut a subject after 255 characters.
  const long = `spiffe://acme.example/${'x'.repeat(300)}/end`
  const certificate = await issue('billing', { by: clients, altNames: [{ type: 'url', value: long }] })
  const subject = `${long}/"é"`
  const logins: [Partial<ConnectOptions>, unknown][] = [
    [{ user: 'billing', password: 'secret' }, { user: 'billing' }],
    [{ token: provider.token({ sub: subject, team: 'billing' }) }, { user: 'billing', issuer: 'corp', subject }],
    [
      { tls: { cert: certificate.pem, key: keyOf(certificate) } },
      { user: 'billing', issuer: 'certificate', subject: `URI:${long}, CN=billing` },
    ],
    [{ token: 'root' }, 'nobody'],
  ]
  for (const [login, caller] of logins) {
    const client = await connect('n1', login)
    expect((await client.request('who', 0)).body).toEqual(caller)
    expect((await client.requestStream('who', 0).next()).value.body).toEqual(caller)
    expect(await client.requestAll('who', 0)).toMatchObject([{ responder: { node: 'n2' }, value: { body: caller } }])
  }
})
