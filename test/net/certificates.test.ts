import { writeFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { silentLogger } from '../../node/logging/logger.ts'
import { Certificates } from '../../node/net/tls/certificates.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { type Certificate, TestAuthority } from '../support/certificates.ts'

const authority = new TestAuthority()
const DAY_MS = 24 * 3_600_000

function open(files: Certificate, wallNow = Date.now) {
  return Certificates.open({ ...files, plain: 'refuse' }, { clock: new ManualClock(), wallNow, logger: silentLogger })
}

describe('the certificate of a node', () => {
  it('causes a warning 14 days before it expires', async () => {
    const files = await authority.sign('short', ['127.0.0.1'], 30)
    let nowMs = Date.now() + 15 * DAY_MS
    const certificates = await open(files, () => nowMs)
    expect(certificates.warnings()).toEqual([])
    nowMs += 2 * DAY_MS
    expect(certificates.warnings()).toEqual([
      expect.stringMatching(/short\.pem expires in 1[23] days \(20\d\d-\d\d-\d\d\)/),
    ])
    nowMs += 14 * DAY_MS
    expect(certificates.warnings()).toEqual([expect.stringContaining('has expired')])
  })

  it('is refused at the start if its files cannot be used, and the error names the option', async () => {
    const files = await authority.sign('first')
    const other = await authority.sign('second')
    const stranger = await new TestAuthority().sign()
    const empty = `${authority.folder}/empty.pem`
    writeFileSync(empty, '')
    const refusals: [Certificate, RegExp][] = [
      [{ ...files, cert: `${authority.folder}/none.pem` }, /^tls\.cert: ENOENT/],
      [{ ...files, cert: empty }, /^tls\.cert: .* holds no certificate/],
      [{ ...files, key: empty }, /^tls\.key: .* holds no private key/],
      [{ ...files, key: other.key }, /^tls\.key: .* does not belong to/],
      [{ ...files, ca: stranger.ca }, /^tls\.ca: no CA in/],
    ]
    for (const [each, message] of refusals) {
      await expect(open(each)).rejects.toMatchObject({ code: 'Validation', message: expect.stringMatching(message) })
    }
  })
})
