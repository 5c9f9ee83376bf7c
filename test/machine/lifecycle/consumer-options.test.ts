/** Exclusive consumers, and consumers with a priority. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, deliveriesOf, resultOf } from '../support/world.ts'

function scene() {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  client.queue('q', 'x')
  const consume = (options: object, prefetch = 1) =>
    client.control({ type: 'consume', queue: 'q', prefetch, visibilityTimeoutMs: 30_000, ...options })
  return { world, client, consume }
}

describe('A consumer that is exclusive', () => {
  it('has the queue for itself until it ends', () => {
    const { client, consume } = scene()
    const { consumer } = resultOf(consume({ exclusive: true }))
    expect([codeOf(consume({})), codeOf(consume({ exclusive: true }))]).toEqual(['Forbidden', 'Forbidden'])
    client.control({ type: 'cancel', consumer: consumer as number })
    expect(codeOf(consume({}))).toBe('ok')
    expect(codeOf(consume({ exclusive: true }))).toBe('Forbidden')
  })

  it('leaves calls of receive alone', () => {
    const { client, consume } = scene()
    consume({ exclusive: true })
    const receive = { type: 'receive', queue: 'q', max: 1, waitMs: 0, visibilityTimeoutMs: 30_000 } as const
    expect(codeOf(client.control(receive))).toBe('ok')
  })
})

describe('A consumer with a priority', () => {
  it('gets messages before others as long as it takes them', () => {
    const { client, consume } = scene()
    const [low, first, second] = [{}, { priority: 5 }, { priority: 5 }].map(
      (options) => resultOf(consume(options)).consumer,
    )
    const recipients = () => deliveriesOf(client.publish('x')).map(({ consumer }) => consumer)
    expect([recipients(), recipients(), recipients()].flat()).toEqual([first, second, low])
  })
})
