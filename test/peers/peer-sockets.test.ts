// @needs processes
// @isolated
import dns from 'node:dns'
import { connect } from 'node:net'
import { describe, expect, it, vi } from 'vitest'
import { PeerListener } from '../../node/listeners/peer-listener.ts'
import { dialPeer, isRefusal } from '../../node/peers/peer-sockets.ts'
import { errorText } from '../../wire/error-text.ts'
import { openListeners } from '../support/listeners.ts'
import { freePorts } from '../support/place.ts'

const failure = (code: string) => Object.assign(new Error(`connect ${code}`), { code })

/** As Node reports a name whose addresses all failed: the code is that of the first. */
const failures = (...codes: string[]) => Object.assign(new AggregateError(codes.map(failure)), { code: codes[0] })

describe('a dial that failed', () => {
  it.each([
    ['the only address refused', failure('ECONNREFUSED'), true],
    ['all addresses refused', failures('ECONNREFUSED', 'ECONNREFUSED'), true],
    [
      'one refused, and this machine has no addresses of the other family',
      failures('ECONNREFUSED', 'EADDRNOTAVAIL'),
      true,
    ],
    ['the first refused, and the second did not answer', failures('ECONNREFUSED', 'ETIMEDOUT'), false],
    ['the second refused, and the first cannot be reached', failures('EHOSTUNREACH', 'ECONNREFUSED'), false],
    ['the only address did not answer', failure('ETIMEDOUT'), false],
    ['no address was tried', failures('EADDRNOTAVAIL', 'EAFNOSUPPORT'), false],
  ])('shows whether the process is down: %s', (_, error, isGone) => {
    expect(isRefusal(error)).toBe(isGone)
  })

  it('names every address of the name that was dialed', async () => {
    const [port] = (await freePorts(1)) as [number]
    const addresses = [
      { address: '127.0.0.1', family: 4 },
      { address: '127.0.0.2', family: 4 },
    ]
    const error = await new Promise<Error>((failed) => {
      const lookup = (_name: string, _options: object, done: (error: null, found: typeof addresses) => void) =>
        done(null, addresses)
      connect({ host: 'two-addresses', port, autoSelectFamily: true, lookup: lookup as never }).on('error', failed)
    })
    expect(isRefusal(error)).toBe(true)
    for (const { address } of addresses) expect(errorText(error)).toContain(`ECONNREFUSED ${address}:${port}`)
  })
})

it('finds a member whose name has got another address', async () => {
  const node = await openListeners(0, new PeerListener({ accept: (socket) => socket.close(1000, 'found') }))
  // At first the name leads to an address without a listener.
  const addresses = ['127.0.0.2', '127.0.0.1']
  type Found = (error: null, address: unknown, family?: number) => void
  const answer = (_name: string, { all }: { all?: boolean }, done: Found) => {
    const address = addresses.shift()
    if (all) done(null, [{ address, family: 4 }])
    else done(null, address, 4)
  }
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation(answer as never)
  const dial = () =>
    new Promise((resolve) => {
      const url = `ws://n2.members:${new URL(node.url).port}`
      dialPeer(url, 5_000, { onOpen() {}, onRefused() {}, onClose: resolve })
    })
  expect(await dial()).toContain('ECONNREFUSED 127.0.0.2')
  expect(await dial()).toBe('found')
  lookup.mockRestore()
  await node.close()
})
