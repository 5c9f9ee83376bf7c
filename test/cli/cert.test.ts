import { X509Certificate } from 'node:crypto'
import { readFileSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

const folder = realDiskFolder()
afterAll(() => rmSync(folder, { recursive: true, force: true }))
const certificate = (name: string) => new X509Certificate(readFileSync(path.join(folder, `${name}.pem`)))

describe('meshmq cert', () => {
  it('makes a CA, and certificates that it has signed for the given hosts', async () => {
    const nodes = ['n1=10.0.0.1,n1.example.com', 'n2=[::1],*.members.test']
    const { code, stdout, stderr } = await runCli(['cert', ...nodes, '--out', folder, '--days', '30'])
    expect([code, stderr]).toEqual([0, ''])
    expect(stdout).toContain('--tls-cert')
    const [ca, n1, n2] = ['ca', 'n1', 'n2'].map(certificate) as [X509Certificate, X509Certificate, X509Certificate]
    for (const node of [n1, n2]) expect(node.checkIssued(ca) && node.verify(ca.publicKey)).toBe(true)
    expect([ca.ca, n1.ca]).toEqual([true, false])
    expect([n1.checkIP('10.0.0.1'), n1.checkHost('n1.example.com'), n1.checkHost('n2.example.com')]).toEqual([
      '10.0.0.1',
      'n1.example.com',
      undefined,
    ])
    expect([n2.checkIP('::1'), n2.checkHost('a.members.test')]).toEqual(['::1', '*.members.test'])
    expect(Math.round((Date.parse(n1.validTo) - Date.now()) / 86_400_000)).toBe(30)
  })

  it('lets only the owner read the keys', () => {
    for (const name of ['ca', 'n1', 'n2']) {
      expect(statSync(path.join(folder, `${name}-key.pem`)).mode & 0o777).toBe(0o600)
    }
  })

  it('renews a certificate with the same CA', async () => {
    const [ca, before] = ['ca', 'n1'].map(certificate) as [X509Certificate, X509Certificate]
    const { code, stdout } = await runCli(['cert', 'n1=10.0.0.9', '--out', folder, '--json'])
    expect(code).toBe(0)
    const { certificates } = JSON.parse(stdout)
    expect(certificates).toMatchObject([{ name: 'n1', hosts: ['10.0.0.9'], cert: path.join(folder, 'n1.pem') }])
    expect(certificate('ca').fingerprint256).toBe(ca.fingerprint256)
    expect(certificate('n1').fingerprint256).not.toBe(before.fingerprint256)
    expect(certificate('n1').verify(ca.publicKey)).toBe(true)
  })

  it('issues certificates for clients, from a CA of their own', async () => {
    const clients = ['--client', 'billing=spiffe://acme.example/billing,ops@acme.example,b.example', '--client', 'ann']
    const { code, stdout } = await runCli(['cert', ...clients, '--out', folder])
    expect([code, stdout]).toEqual([
      0,
      expect.stringContaining(`--tls-client-ca ${path.join(folder, 'client-ca.pem')}`),
    ])
    const billing = certificate('billing')
    const { subject, subjectAltName, keyUsage } = billing
    expect({ subject, subjectAltName, keyUsage }).toEqual({
      subject: 'CN=billing',
      subjectAltName: 'URI:spiffe://acme.example/billing, email:ops@acme.example, DNS:b.example',
      keyUsage: ['1.3.6.1.5.5.7.3.2'],
    })
    expect(certificate('ann')).toMatchObject({ subject: 'CN=ann', subjectAltName: undefined })
    expect(['client-ca', 'ca'].map((ca) => billing.verify(certificate(ca).publicKey))).toEqual([true, false])
  })

  it.each([
    ['--json', /name at least one node, or a client/],
    ['--client=client-ca', /'client-ca' is taken/],
    ['--client=ca-key', /'ca-key' is taken/],
    ['--client=../a', /must be a name/],
    ['--client=a=b c', /'b c' is not a URI/],
    ['n1', /must be a node with its hosts/],
    ['n1=a b', /'a b' is neither the name of a host nor an address/],
    ['n1=*.members', /neither the name of a host/],
    ['ca=10.0.0.1', /'ca' is taken/],
  ])('refuses %s', async (node, text) => {
    const { code, stderr } = await runCli(['cert', node, '--out', folder])
    expect([code, stderr]).toEqual([2, expect.stringMatching(text)])
  })

  it('makes no second CA when the key of the first one is missing', async () => {
    rmSync(path.join(folder, 'ca-key.pem'))
    const { code, stderr } = await runCli(['cert', 'n1=10.0.0.1', '--out', folder])
    expect([code, stderr]).toEqual([1, expect.stringContaining('ca-key.pem is missing')])
  })
})
