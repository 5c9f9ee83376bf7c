/** The opaque setting in which adapters keep what their protocol knows about a queue. */
import { expect, it } from 'vitest'
import { scene } from '../support/scene.ts'
import { codeOf } from '../support/world.ts'

const protocol = { name: 'sqs', values: { DelaySeconds: 5 } }

it('is stored, changed and removed', () => {
  const { world, configure } = scene()
  const stored = () => world.machine.queueStats('q')!.protocol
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
