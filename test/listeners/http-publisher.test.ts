import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { HttpPublisher } from '../../node/listeners/http-publisher.ts'
import { connected } from '../client/support/scene.ts'

it('connects for the first message, uses that client for all, and connects again after a failure', async () => {
  const { node, clock, client } = await connected({}, (node) => {
    node.auto.confirm = true
  })
  const answers = [Promise.reject(new Error('no leader')), Promise.resolve(client)]
  const publisher = new HttpPublisher(() => answers.shift()!)
  await expect(publisher.publish('a', 1, {}, () => {})).rejects.toThrow('no leader')
  const published = Promise.all([
    publisher.publish('a', 1, { headers: { x: 'y' } }, () => {}),
    publisher.publish('a', 2, {}, () => {}),
  ])
  await clock.settle()
  expect(await published).toEqual([{ id: '0-4096-1' }, { id: '0-4096-2' }])
  expect(node.publishes).toMatchObject([{ bodies: [1, 2], headers: [{ x: 'y' }, undefined] }])
  expect(answers).toEqual([])
})

it('does not keep a node from stopping while it still connects', async () => {
  const publisher = new HttpPublisher((signal) => {
    return new Promise<Client>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  })
  const published = publisher.publish('a', 1, {}, () => {}).catch(() => 'failed')
  await publisher.close()
  expect(await published).toBe('failed')
})

it('checks the caller after the client has connected, and publishes nothing if the check fails', async () => {
  const events: string[] = []
  const publisher = new HttpPublisher(async () => {
    await Promise.resolve()
    events.push('connected')
    return { publish: () => events.push('published') } as unknown as Client
  })
  const refuse = () => {
    events.push('checked')
    throw new Error('refused')
  }
  await expect(publisher.publish('a', 1, {}, refuse)).rejects.toThrow('refused')
  expect(events).toEqual(['connected', 'checked'])
})
