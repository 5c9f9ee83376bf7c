/** The queue of tokens whose signatures are to be checked, when many clients log in at once. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { Issuers } from '../../node/auth/issuers.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { IdentityProvider } from '../support/identity-provider.ts'

/** Logs in twelve customers, whose checks end only at `finish`. `begun` has the customers whose checks have begun. */
async function storm() {
  const clock = new ManualClock()
  const provider = Object.assign(new IdentityProvider(), { url: 'https://login.example' })
  const fetchDocument = async (url: string) => provider.document(url)
  const issuers = new Issuers(provider.issuers, { clock, logger: silentLogger, fetchDocument, wallNow: Date.now })
  onTestFinished(() => issuers.stop())
  issuers.start()
  await issuers.verify(provider.token(), '')
  const tokens = Array.from({ length: 12 }, (_, i) => provider.token({ sub: `customer-${i}` }))
  const begun: number[] = []
  const ends: ((isValid: boolean) => void)[] = []
  const check = vi.spyOn(crypto.subtle, 'verify').mockImplementation((_algorithm, _key, _signature, signed) => {
    begun.push(tokens.findIndex((token) => token.startsWith(new TextDecoder().decode(signed))))
    return new Promise((resolve) => ends.push(resolve))
  })
  onTestFinished(() => check.mockRestore())
  const logins = Promise.all(tokens.map((token) => issuers.verify(token, '')))
  await clock.settle()
  const finish = async () => {
    for (const end of ends) {
      end(true)
      await clock.settle()
    }
    await logins
  }
  return { clock, begun, finish }
}

it('checks several tokens in one turn of the event loop, but not all', async () => {
  const { begun, finish } = await storm()
  expect(begun).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
  await finish()
})

it.each([
  ['in order while they wait briefly', 500, [8, 9, 10, 11]],
  ['newest first once the clients of the oldest may give up', 1_500, [11, 10, 9, 8]],
])('checks the waiting tokens %s', async (_, waitedMs, expected) => {
  const { clock, begun, finish } = await storm()
  clock.stall(waitedMs)
  await finish()
  expect(begun.slice(-4)).toEqual(expected)
})
