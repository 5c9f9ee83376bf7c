/** The opaque setting in which adapters keep what their protocol knows about a queue. */

import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import type { ProtocolSettings } from '../../../wire/model/queue-settings.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { scene } from '../support/scene.ts'
import { codeOf, typesOf, World } from '../support/world.ts'

const protocol = { name: 'sqs', values: { DelaySeconds: 5 } }

/** Its values have so many bytes as JSON, and about half as many characters. */
function ofSize(bytes: number): ProtocolSettings {
  return { name: 'sqs', values: { a: 'é'.repeat((bytes - 8) >> 1) + 'x'.repeat(bytes % 2) } }
}

it('is stored, changed and removed', () => {
  const { world, configure } = scene()
  const stored = () => world.machine.queues.stats('q')!.protocol
  configure('q', { protocol })
  expect(stored()).toEqual(protocol)
  configure('q', { protocol: { name: 'sqs', values: { Policy: '{}' } } })
  expect(stored()).toEqual({ name: 'sqs', values: { Policy: '{}' } })
  configure('q', { protocol: null })
  expect(stored()).toBeUndefined()
})

it('is unknown in machine version 4, as it is to nodes of 0.2.0', () => {
  const { configure, set } = scene(undefined, 4)
  expect([configure('q', { protocol }), set('q', { protocol })].map(codeOf)).toEqual(['Validation', 'Validation'])
})

it('cannot be overridden, since an adapter could then never change it', () => {
  const { set } = scene()
  expect([set('q', { protocol }), set('q', { protocol: null })].map(codeOf)).toEqual(['Validation', 'ok'])
})

it('may be a condition of a change, which version 4 ignores', () => {
  const codesOf = (version: number) => {
    const { client, configure } = scene(undefined, version)
    const change = (ifProtocol: ProtocolSettings | null) =>
      codeOf(client.control({ type: 'configureQueue', queue: 'q', settings: { maxAttempts: 2 }, ifProtocol }))
    const missing = change(null)
    configure('q')
    const without = [change(null), change(protocol)]
    configure('q', { protocol })
    return [missing, ...without, change(null), change({ values: protocol.values, name: 'sqs' })]
  }
  expect(codesOf(5)).toEqual(['NotFound', 'ok', 'Conflict', 'Conflict', 'ok'])
  expect(codesOf(4)).toEqual(Array(5).fill('ok'))
})

it('has a limit in bytes', () => {
  const { configure } = scene()
  const codes = [0, 1].map((more) =>
    codeOf(configure('q', { protocol: ofSize(limits.protocolSettingsBytesMax + more) })),
  )
  expect(codes).toEqual(['ok', 'Validation'])
})

it('shares a limit with those of other queues, which small ones do not count toward', () => {
  const { world, client, configure } = scene(new World())
  const { protocolSettingsBytesMax: most, protocolBytesFree: free, protocolBytesMax } = limits
  const set = (queue: string, bytes: number) => codeOf(configure(queue, { protocol: ofSize(bytes) }))
  for (let i = 0; i < Math.floor(protocolBytesMax / (most - free)); i++) set(`q${i}`, most)
  const left = protocolBytesMax % (most - free)
  expect([set('last', free + left + 1), set('last', free + left)]).toEqual(['LimitExceeded', 'ok'])
  expect([set('new', free + 1), set('new', free), set('q0', most)]).toEqual(['LimitExceeded', 'ok', 'ok'])
  client.control({ type: 'deleteQueue', queue: 'q0' })
  expect([set('new', most), world.machine.inspect(brokenInvariants)]).toEqual(['ok', []])
})

it.each(['of its owner', 'without a right'])('counts as work of small commands %s that read it', (whose) => {
  const { world, client, configure } = scene(new World())
  configure('q', { protocol: ofSize(limits.protocolSettingsBytesMax), exclusive: true })
  client.control({ type: 'setUser', user: 'ann' })
  const sender = whose === 'of its owner' ? client : world.open({ user: 'ann' })
  const frames = Array.from({ length: 50 }, () =>
    sender.controlFrame({ type: 'configureQueue', queue: 'q', settings: {} }),
  )
  expect(typesOf(world.apply(...frames))).toContain('gap')
})
