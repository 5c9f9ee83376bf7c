// @needs processes
import { describe, expect, it, onTestFinished } from 'vitest'
import { silentLogger } from '../../node/logging/logger.ts'
import { Certificates } from '../../node/net/tls/certificates.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { type Issued, type IssueOptions, issue, TlsFiles } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'

const files = new TlsFiles()
const root = await issue('root')
const DAY_MS = 24 * 3_600_000

async function open(chain: Issued[], cas?: Issued[], hasPeers = true) {
  const clock = new ManualClock()
  const options = { clock, wallNow: Date.now, logger: silentLogger, url: 'wss://127.0.0.1:7101', hasPeers }
  const certificates = await Certificates.open(files.write('node', chain, cas), options)
  certificates.start()
  onTestFinished(() => certificates.stop())
  /** Resolves with the reason if the node refuses the files. */
  const renew = async (renewed: Issued[]) => {
    files.write('node', renewed, cas)
    const refusal = () => certificates.warnings().find((warning) => warning.includes('the old one stays in use'))
    const isUsed = () => certificates.current.cert.startsWith(renewed[0]!.pem)
    await eventually(async () => {
      await clock.advance(1_000)
      return isUsed() || refusal() !== undefined
    })
    return isUsed() ? undefined : refusal()
  }
  return { certificates, renew }
}

const leaf = (wishes: IssueOptions = {}) => issue('node', { by: root, ...wishes })
const rsa = { name: 'RSASSA-PKCS1-v1_5', modulusLength: 512, publicExponent: Uint8Array.of(1, 0, 1), hash: 'SHA-256' }
const weakKeys = await crypto.subtle.generateKey(rsa, true, ['sign', 'verify'])

describe.each([
  ['with a CA', [root]],
  ['without a CA', undefined],
])('a node %s', (_, cas) => {
  it.each<[string, IssueOptions, string]>([
    ['has expired', { days: [-9, -1] }, 'CERT_HAS_EXPIRED'],
    ['is not valid yet', { days: [1, 90] }, 'CERT_NOT_YET_VALID'],
    ['is for another host', { host: 'other.test' }, 'is not for the host 127.0.0.1'],
    ['is for clients only', { usages: ['clientAuth'] }, 'INVALID_PURPOSE'],
    ['has a key that is too short', { keys: weakKeys }, 'fails a TLS handshake'],
  ])('refuses a renewal that %s', async (_, wishes, why) => {
    const { renew } = await open([await leaf()], cas)
    expect(await renew([await leaf(wishes)])).toContain(why)
  })

  it('refuses a renewal whose intermediate CA has expired', async () => {
    const { renew } = await open([await leaf()], cas)
    const issuing = await issue('issuing', { by: root, isCa: true, days: [-9, -1] })
    expect(await renew([await leaf({ by: issuing }), issuing])).toContain('CERT_HAS_EXPIRED')
  })

  it('uses a good renewal', async () => {
    const { certificates, renew } = await open([await leaf({ days: [-9, -1] })], cas)
    expect(await renew([await leaf()])).toBeUndefined()
    expect(certificates.warnings()).toEqual([])
  })

  it('uses a renewal that fails only what the certificate in use fails too', async () => {
    const { renew } = await open([await leaf({ host: 'proxy.test' })], cas)
    expect(await renew([await leaf({ host: 'proxy.test' })])).toBeUndefined()
  })
})

describe('a certificate for servers only', () => {
  const forServers = () => leaf({ usages: ['serverAuth'] })

  it('is refused as a renewal only if members verify it', async () => {
    expect(await (await open([await leaf()], [root])).renew([await forServers()])).toContain('lacks clientAuth')
    expect(await (await open([await leaf()])).renew([await forServers()])).toBeUndefined()
  })

  it('is a warning at the start of a node that dials others', async () => {
    const chain = [await forServers()]
    expect((await open(chain, [root])).certificates.warnings()).toEqual([expect.stringContaining('lacks clientAuth')])
    expect((await open(chain, [root], false)).certificates.warnings()).toEqual([])
  })
})

describe('expiry warnings', () => {
  const soon = [-30, 2.5] as const

  it('name the root, or the intermediate CA in either file', async () => {
    const oldRoot = await issue('old root', { days: soon })
    const below = await issue('below', { by: oldRoot, isCa: true })
    const issuing = await issue('issuing', { by: root, isCa: true, days: soon })
    const cases: [Issued[], Issued[], RegExp][] = [
      [[await leaf({ by: oldRoot })], [oldRoot], /'CN=old root' in .*node-ca\.pem expires in 2 days/],
      [[await leaf({ by: below })], [below, oldRoot], /'CN=old root' in .*node-ca\.pem expires in 2 days/],
      [[await leaf({ by: issuing })], [issuing], /'CN=issuing' in .*node-ca\.pem expires in 2 days/],
      [[await leaf({ by: issuing }), issuing], [root], /'CN=issuing' in .*node-cert\.pem expires in 2 days/],
    ]
    for (const [chain, cas, warning] of cases) {
      const { certificates } = await open(chain, cas)
      expect(certificates.warnings()).toEqual([expect.stringMatching(warning)])
      expect(Math.floor((certificates.ends.getTime() - Date.now()) / DAY_MS)).toBe(2)
    }
  })

  it('leave out CAs that the node does not depend on', async () => {
    const earlier = await issue('root', { keys: root.keys, days: soon })
    const { certificates } = await open([await leaf()], [await issue('other', { days: soon }), earlier, root])
    expect(certificates.warnings()).toEqual([])
  })
})
