import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { backgroundClock } from '../../node/base/clock.ts'
import { HttpPublisher, type HttpPublisherOptions } from '../../node/listeners/http-publisher.ts'
import { connected } from '../client/support/scene.ts'

const ann = { name: 'ann', kind: 'user' } as const
const publisherOf = (connect: HttpPublisherOptions['connect']) =>
  new HttpPublisher({ clock: backgroundClock, connect, hasMessageQuotas: () => false })

it('connects for the first message, uses that client for all, and connects again after a failure', async () => {
  const { node, clock, client } = await connected({}, (node) => {
    node.auto.confirm = true
  })
  const answers = [Promise.reject(new Error('no leader')), Promise.resolve(client)]
  const publisher = publisherOf(() => answers.shift()!)
  await expect(publisher.publish('a', 1, {}, () => {}, ann)).rejects.toThrow('no leader')
  const published = Promise.all([
    publisher.publish('a', 1, { headers: { x: 'y' } }, () => {}, ann),
    publisher.publish('a', 2, {}, () => {}, ann),
  ])
  await clock.settle()
  expect(await published).toEqual([{ id: '0-4096-1' }, { id: '0-4096-2' }])
  expect(node.publishes).toMatchObject([{ bodies: [1, 2], headers: [{ x: 'y' }, undefined] }])
  expect(answers).toEqual([])
})

it('does not keep a node from stopping while it still connects', async () => {
  const publisher = publisherOf((signal) => {
    return new Promise<Client>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  })
  const published = publisher.publish('a', 1, {}, () => {}, ann).catch(() => 'failed')
  await publisher.close()
  expect(await published).toBe('failed')
})

it('checks the caller after the client has connected, and publishes nothing if the check fails', async () => {
  const events: string[] = []
  const publisher = publisherOf(async () => {
    await Promise.resolve()
    events.push('connected')
    return { publish: () => events.push('published') } as unknown as Client
  })
  const refuse = () => {
    events.push('checked')
    throw new Error('refused')
  }
  await expect(publisher.publish('a', 1, {}, refuse, ann)).rejects.toThrow('refused')
  expect(events).toEqual(['connected', 'checked'])
})

it('closes the client of a user with quotas when it is idle', async () => {
  const shared = await connected()
  const own = await connected({}, (node) => {
    node.auto.confirm = true
  })
  const connect: HttpPublisherOptions['connect'] = async (_, user) => (user === ann ? own : shared).client
  const publisher = new HttpPublisher({ clock: own.clock, connect, hasMessageQuotas: () => true })
  const published = publisher.publish('a', 1, {}, () => {}, ann)
  await own.clock.settle()
  await published
  await own.clock.advance(10_100)
  const later = own.client.publish('a', 2).catch(({ code }) => code)
  await own.clock.settle()
  expect(await later).toBe('Closed')
})
