import { describe, expect, it } from 'vitest'
import type { Client, Message } from '../../../client/index.ts'
import { decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { connected, watched } from '../support/scene.ts'
import type { ScriptedNode } from '../support/scripted-node.ts'

const headers = { traceparent: '00-trace-span-01', tracestate: 'a=1', tenant: 'acme' }
const trace = { traceparent: headers.traceparent, tracestate: headers.tracestate }

const published = (node: ScriptedNode) => node.publishes.flatMap(({ headers }) => headers)

/** Gives a handler one message with these headers. Returns the headers of what the handler sends. */
async function handled(given: Record<string, string>, handler: (client: Client, message: Message) => unknown) {
  const { node, clock, client } = await connected()
  const subscribing = client.subscribe('t', (message) => handler(client, message), { queue: 'q' })
  await clock.settle()
  await subscribing
  node.socket.deliver(node.lastId, 1, ['x'], { topic: 't', message: encodeMessage(1, { headers: given }) })
  await clock.settle()
  const asked = node.requests.map(([, , , message]) => decodeMessage(message).properties?.headers)
  return [...published(node), ...asked]
}

describe('the trace of a message', () => {
  it('passes to what its handler publishes and requests, also after an await', async () => {
    const sent = await handled(headers, async (client) => {
      void client.publish('a', 1)
      await Promise.resolve()
      void client.publish('a', 1, { headers: { other: 'x' } })
      void client.request('a', 1)
    })
    expect(sent).toEqual([trace, { ...trace, other: 'x' }, trace])
  })

  it('is overridden by the headers of the sender', async () => {
    const sent = await handled(headers, (client) => {
      void client.publish('a', 1, { headers: { traceparent: 'own' } })
      void client.publish('a', 1, { headers: { tracestate: 'own' } })
      void client.publish('a', 1, { headers: { traceparent: undefined } as never })
    })
    expect(sent).toEqual([{ traceparent: 'own' }, { ...trace, tracestate: 'own' }, {}])
  })

  it('adds nothing if there is none', async () => {
    expect(await handled({ tenant: 'acme' }, (client) => void client.publish('a', 1))).toEqual([undefined])
  })

  it('ends with the handler', async () => {
    let later = () => {}
    const { node, clock, client } = await connected()
    // The handler of message 2 is still running when that of message 1 has ended.
    const handler = ({ body }: Message) => {
      if (body === 2) return new Promise(() => {})
      return void setImmediate(() => later())
    }
    const subscribing = client.subscribe('t', handler, { queue: 'q' })
    await clock.settle()
    await subscribing
    const isPublished = new Promise<void>((resolve) => {
      later = () => {
        void client.publish('a', 1)
        resolve()
      }
    })
    for (const n of [2, 1]) {
      node.socket.deliver(node.lastId, 3 - n, ['x'], { topic: 't', message: encodeMessage(n, { headers }) })
    }
    await clock.settle()
    await isPublished
    await clock.settle()
    expect(published(node)).toEqual([undefined])
  })

  it('passes from requests and in loops as well', async () => {
    const { node, clock, client } = await connected()
    const responding = client.respond('t', () => void client.publish('a', 1))
    await clock.settle()
    await responding
    node.socket.requested([['token', 't', encodeMessage(1, { headers })]])
    const loop = async () => {
      for await (const _ of client.subscribe('t', { queue: 'q' })) void client.publish('b', 1)
    }
    watched(loop())
    await clock.settle()
    node.socket.deliver(node.lastId, 1, ['x'], { topic: 't', message: encodeMessage(1, { headers }) })
    await clock.settle()
    expect(published(node)).toEqual([trace, trace])
  })
})
