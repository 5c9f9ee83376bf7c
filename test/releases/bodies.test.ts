/** A client of the first release gets bodies with a content type as bytes, from the SDK and from AMQP. */

import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client, Message } from '../../client/index.ts'
import { RawClient } from '../../client/raw/raw-client.ts'
import { writeProperties } from '../../node/adapters/amqp/codec/properties.ts'
import { messageOf } from '../../node/adapters/amqp/mapping/message.ts'
import { queueDestination } from '../../wire/model/destination.ts'
import { root } from '../adapters/amqp/root-host.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { releasedPackage } from './released.ts'

let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
})

afterAll(() => mesh.close())

it('Clients of release dd7a707 get the bytes of bodies that have a content type, and their headers', async () => {
  const entry = pathToFileURL(path.join(releasedPackage('dd7a707'), 'dist/client/index.js')).href
  const { connect } = (await import(entry)) as { connect(options: object): Promise<Client> }
  const former = closeAfterTest(await connect({ servers: mesh.urls }))
  const client = await mesh.client('n1')
  await client.queue('q').declare()
  const body = Buffer.from('{"id":1}')
  const headers = { tenant: 'acme', at: new Date(1_000), list: [1, null] }
  await client.queue('q').send(body, { contentType: 'application/json', headers })
  const properties = writeProperties({ contentType: 'application/json', headers, deliveryMode: 2 })
  await RawClient.of(client).send(queueDestination('q'), messageOf(root, { properties, body }))
  const messages: Message[] = await former.queue('q').receive({ max: 2 })
  expect(messages.map((message) => [message.body, message.headers])).toEqual([
    [body, headers],
    [body, headers],
  ])
  await Promise.all(messages.map((message) => message.ack()))
})
