import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { issue, TlsFiles } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { runCli } from './run-cli.ts'

const files = new TlsFiles()

it('`check health` reports the warnings of /readyz, and keeps `|` for its performance data', async () => {
  const ca = await issue('a|b', { days: [-1, 2.5] })
  const tls = files.write('node', [await issue('node', { by: ca })], [ca])
  const mesh = closeAfterTest(await LoopbackMesh.start({ tls }, 1))
  expect(await runCli(['check', 'health', '--server', mesh.node('n1').url, '--tls-ca', tls.ca!])).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(
      /^WARNING: n1: the CA certificate 'CN=a b' in [^|]* expires in 2 days [^|]*\| members=1/,
    ),
  })
})

it('`check health` reports them also while there is no leader', async () => {
  const ca = await issue('ending', { days: [-1, 2.5] })
  const tls = files.write('member', [await issue('member', { by: ca })], [ca])
  const mesh = closeAfterTest(await LoopbackMesh.start({ tls }, 2))
  await mesh.stopNode('n2')
  await eventually(async () => {
    const { stdout } = await runCli(['check', 'health', '--server', mesh.node('n1').url, '--tls-ca', tls.ca!])
    return /^CRITICAL: the cluster has no leader, .*n1: the CA certificate/.test(stdout)
  })
})

it('`check health` names the nodes that do not know the issuer of a trust rule', async () => {
  const { issuers } = await IdentityProvider.start()
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root'], issuers }, 3))
  await mesh.stopNode('n2')
  await mesh.startNode('n2', { issuers: {} })
  await mesh.ready()
  const { admin } = await mesh.client('n1', { token: 'root', logger: false })
  const check = async () =>
    (await runCli(['check', 'health', '--server', mesh.node('n1').url, '--token', 'root'])).stdout
  await admin.setUser('billing', { trust: { 'corp:sub=ann': true } })
  await eventually(async () => expect(await check()).toMatch(/^WARNING: n2: trust rules name the issuer corp, [^;]*\|/))
  await admin.setUser('billing', { trust: { 'corp:sub=ann': null } })
  await eventually(async () => expect(await check()).toMatch(/^OK/))
})
