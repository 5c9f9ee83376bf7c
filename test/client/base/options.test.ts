import { describe, expect, it } from 'vitest'
import { rejectUnknown } from '../../../client/base/options.ts'
import { connect as connectInBrowser } from '../../../client/browser.ts'
import { connect, connectWith } from '../../../client/index.ts'
import { connected } from '../support/scene.ts'

describe('an option that a call does not have', () => {
  it('is rejected by its name, with a list of the options that there are', () => {
    expect(() => rejectUnknown('declare', { durable: true, maxDeliveries: 5 }, ['durable', 'exclusive'])).toThrow(
      "declare has no option 'maxDeliveries'; it has durable, exclusive",
    )
    expect(() => rejectUnknown('delete', { force: true }, [])).toThrow("delete has no option 'force'; it takes none")
  })

  it('counts as absent if it is undefined, and so do options that a condition left out', () => {
    for (const options of [undefined, null, false, 0, '', {}, { durable: undefined, ttl: undefined }]) {
      expect(() => rejectUnknown('declare', options, ['durable'])).not.toThrow()
    }
  })

  it('is rejected if the options are something else, and the error names what they are', () => {
    const others = [() => {}, 'durable', 5, ['durable'], new Map(), new Uint8Array(1), new AbortController().signal]
    const names = ['a function', 'a string', 'a number', 'an Array', 'a Map', 'a Uint8Array', 'an AbortSignal']
    for (const [i, options] of others.entries()) {
      expect(() => rejectUnknown('publish', options, [], 'third')).toThrow(
        `publish takes options as its third argument, not ${names[i]}`,
      )
      expect(() => rejectUnknown('declare', options, [])).toThrow(
        `declare takes an object with its options, not ${names[i]}`,
      )
    }
  })

  it('is found in an instance of a class too, whose known options are accepted', () => {
    class Options {
      timeoutMs = 5
      inSeconds() {
        return this.timeoutMs / 1000
      }
    }
    expect(() => rejectUnknown('drain', new Options(), ['timeoutMs'])).not.toThrow()
    expect(() => rejectUnknown('drain', new Options(), [])).toThrow("no option 'timeoutMs'")
  })

  it('fails each call of a client before anything is sent', async () => {
    const { client, node, clock } = await connected()
    const calls = [
      client.publish('a', 1, { ttl: 5 } as never),
      client.publish('a', 1, (() => {}) as never),
      client.request('a', 1, { timeout: 5 } as never),
      client.drain({ timeout: 5 } as never),
    ]
    for (const call of calls) await expect(call).rejects.toMatchObject({ code: 'Validation', outcome: 'not-applied' })
    await clock.settle()
    expect(node.publishes).toHaveLength(0)
  })

  it('fails connect, also inside of reconnect', async () => {
    const { node } = await connected()
    const connect = (options: object) => connectWith(node.openSocket, { servers: 'ws://a:1', ...options })
    await expect(connect({ server: 'ws://b:1' })).rejects.toThrow("connect has no option 'server'")
    await expect(connect({ reconnect: { max: 5 } })).rejects.toThrow("reconnect has no option 'max'")
  })

  it('is not reported for true, which selects the defaults of reconnect and autoExtend', async () => {
    const { client, clock } = await connected({ reconnect: true as never })
    const subscribing = client.subscribe('a', () => {}, { autoExtend: true as never })
    await clock.settle()
    await expect(subscribing).resolves.toMatchObject({ pattern: 'a' })
  })
})

it('connect takes options after the servers, and rejects servers or options that are given twice', async () => {
  const options = { token: 't', connectTimeoutMs: 1 }
  const refused = connect('ws://127.0.0.1:1', { ...options, reconnect: { max: 5 } } as never)
  await expect(refused).rejects.toThrow("reconnect has no option 'max'")
  await expect(connect('ws://127.0.0.1:1', { servers: ['ws://127.0.0.1:1'] })).rejects.toThrow('servers twice')
  await expect(connect(options, options)).rejects.toThrow('or the options alone')
})

it('connect takes a token that a configuration file holds as a number, and servers only as a string or an array', async () => {
  const { node } = await connected({ token: 12345 as never })
  expect(node.hellos).toEqual([expect.objectContaining({ token: '12345' })])
  const connect = (servers: unknown) => connectWith(node.openSocket, { servers: servers as string[] })
  await expect(connect(new URL('ws://a:1'))).rejects.toThrow('servers must be an address')
  await expect(connect(new Set(['ws://a:1']))).rejects.toThrow('servers must be an address')
  await expect(connect([])).rejects.toThrow('no servers to connect to')
})

describe('the option tls', () => {
  const pem = '-----BEGIN CERTIFICATE-----'

  it.each([
    [{ ca: 'ca.pem' }, "tls.ca must be the contents of a PEM file, such as readFileSync('ca.pem')"],
    [{ cert: pem }, 'tls.cert and tls.key belong together'],
    [{ caFile: 'ca.pem' }, "tls has no option 'caFile'"],
    [{ rejectUnauthorized: 'no' }, 'tls.rejectUnauthorized must be true or false'],
    [{ ca: [pem, 5] }, 'tls.ca must be the contents of a PEM file'],
  ])('rejects %j', async (tls, message) => {
    const connecting = connect('wss://127.0.0.1:1', { tls: tls as never })
    await expect(connecting).rejects.toMatchObject({ code: 'Validation', message: expect.stringContaining(message) })
  })

  it('does not exist in browsers', async () => {
    await expect(connectInBrowser('wss://127.0.0.1:1', { tls: { ca: pem } })).rejects.toThrow('a browser has no option')
  })
})
