import { describe, expect, it } from 'vitest'
import { connected, lose, reopen, watched } from '../support/scene.ts'

const confirming = (node: { auto: { confirm: boolean } }) => {
  node.auto.confirm = true
}

describe('requireQueue', () => {
  it('travels with the messages that have it, and is no attribute of the others', async () => {
    const { node, clock, client } = await connected({}, confirming)
    void client.publish('a', 1, { requireQueue: true })
    void client.publish('a', 2, { requireQueue: false })
    void client.publish('a', 3)
    await clock.settle()
    expect(node.publishes[0]!.attributes).toEqual([{ requireQueue: 1 }, {}, {}])
  })

  it('is the default of a client that was connected with it, but not for messages to one queue', async () => {
    const { node, clock, client } = await connected({ requireQueue: true }, confirming)
    void client.publish('a', 1)
    void client.publish('a', 2, { headers: { x: 'y' } })
    void client.publish('a', 3, { requireQueue: false })
    void client.publishBatch([{ topic: 'a', body: 4 }])
    void client.queue('jobs').send(5)
    await clock.settle()
    const required = { requireQueue: 1 }
    expect(node.publishes[0]!.attributes).toEqual([required, required, {}, required, {}])
  })

  it('must be true or false', async () => {
    const { client, node } = await connected({}, confirming)
    const wrong = { requireQueue: 'yes' } as never
    await expect(client.publish('a', 1, wrong)).rejects.toThrow('requireQueue must be true or false, not a string')
    expect(node.publishes).toEqual([])
  })
})

describe('dedupId', () => {
  it('travels with its time, which is five minutes if it is not given', async () => {
    const { node, clock, client } = await connected({}, confirming)
    void client.publish('a', 1, { dedupId: 'x' })
    void client.queue('jobs').send(2, { dedupId: 'y', dedupMs: 1_000 })
    await clock.settle()
    const attributes = [
      { dedupId: 'x', dedupMs: 300_000 },
      { dedupId: 'y', dedupMs: 1_000 },
    ]
    expect(node.publishes[0]!.attributes).toEqual(attributes)
  })

  it('gives the id of the first message if the cluster knows it, also when that is learnt after a lost connection', async () => {
    const scene = await connected()
    const { node, clock, client } = scene
    const calls = [1, 2, 3].map((body) => watched(client.publish('a', body, { dedupId: 'x' })))
    await clock.settle()
    node.socket.outcome({ sequence: 2, result: { session: 77, sequence: 5 } })
    await clock.settle()
    expect(calls[1]!.value).toEqual({ id: '0-77-5', duplicate: true })
    await lose(scene)
    await reopen(scene)
    const outcomes = [{ sequence: 3, result: { session: 4096, sequence: 1 } }]
    node.socket.welcome({ lastSequence: 3, outcomes })
    await clock.settle()
    expect([calls[0]!.value, calls[2]!.value]).toEqual([{ id: '0-4096-1' }, { id: '0-4096-1', duplicate: true }])
  })

  it.each([
    [{ dedupId: '' }, 'dedupId is empty'],
    [{ dedupId: 'ü'.repeat(128) }, 'has 256 bytes'],
    [{ dedupId: 17 }, 'dedupId must be a string, not number'],
    [{ dedupId: '\ud800' }, 'dedupId has half of a character'],
    [{ dedupMs: 5 }, 'dedupMs needs a dedupId'],
    [{ dedupId: 'x', dedupMs: 0 }, 'dedupMs must be a number above 0'],
    [{ dedupId: 'x', dedupMs: 8 * 86_400_000 }, 'dedupMs must be from 0 to 604800000'],
  ])('is rejected as in %j', async (options, message) => {
    const { client, node } = await connected({}, confirming)
    await expect(client.publish('a', 1, options as never)).rejects.toThrow(message)
    expect(node.publishes).toEqual([])
  })
})

describe('deliverAt', () => {
  it('is a date or milliseconds', async () => {
    const { node, clock, client } = await connected({}, confirming)
    const date = new Date('2027-01-31T09:00Z')
    void client.publish('a', 1, { deliverAt: date })
    void client.queue('jobs').send(2, { deliverAt: date.getTime(), ttlMs: 5 })
    void client.publishBatch([{ topic: 'a', body: 3, deliverAt: new Date(-1) }])
    await clock.settle()
    const deliverAtMs = date.getTime()
    expect(node.publishes[0]!.attributes).toEqual([{ deliverAtMs }, { deliverAtMs, ttlMs: 5 }, { deliverAtMs: 0 }])
  })

  it.each<[string, object, string]>([
    ['seconds', { deliverAt: 1_800_000_000 }, 'deliverAt must be milliseconds since 1970; 1800000000 would be'],
    ['a text', { deliverAt: '2027-01-31' }, 'deliverAt must be a date or milliseconds since 1970, not a string'],
    ['an invalid date', { deliverAt: new Date('soon') }, 'not an invalid date'],
    ['infinity', { deliverAt: Number.POSITIVE_INFINITY }, 'not Infinity'],
    ['a delay beside it', { deliverAt: new Date(), delayMs: 0 }, 'delayMs or deliverAt, not both'],
  ])('rejects %s', async (_, options, reason) => {
    const { node, client } = await connected({}, confirming)
    await expect(client.publish('a', 1, options)).rejects.toMatchObject({
      code: 'Validation',
      message: expect.stringContaining(reason),
    })
    expect(node.publishes).toEqual([])
  })
})
