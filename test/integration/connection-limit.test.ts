import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { ClientListener } from '../../node/listeners/client-listener.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { type OpenListeners, openListeners } from '../support/listeners.ts'
import { LoopbackMesh } from './mesh.ts'

let listeners: OpenListeners
let full: string

beforeAll(async () => {
  const cluster = { n1: 'ws://127.0.0.1:7101' }
  const config = parseNodeOptions({ id: 'n1', listen: '127.0.0.1:7101', dataDir: '-', cluster, logger: false })
  // The listener of a process that has no file descriptor to spare. No client gets as far as the gateway.
  const gateway = { connections: 0, adopt: () => expect.unreachable() }
  listeners = await openListeners(
    0,
    new ClientListener(config, gateway, () => 'this node has as many clients as its limit of open files allows'),
  )
  full = listeners.url
})

afterAll(() => listeners.close())

it('a client learns that a node has no file descriptor for it', async () => {
  await expect(connect({ servers: [full], connectTimeoutMs: 500 })).rejects.toMatchObject({
    message: expect.stringContaining('as many clients as its limit of open files allows'),
  })
})

it('the client then goes on to the next server', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = closeAfterTest(await connect({ servers: [full, mesh.url('n1')], serverOrder: 'listed' }))
  await client.publish('a', 1, { requireQueue: false })
})
