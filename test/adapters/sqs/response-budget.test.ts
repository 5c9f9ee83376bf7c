/** Clients that do not read their responses hold a bounded amount of memory. */

import { once } from 'node:events'
import { IncomingMessage, ServerResponse } from 'node:http'
import { connect, Socket } from 'node:net'
import { expect, it } from 'vitest'
import { ResponseBudget } from '../../../node/adapters/sqs/response-budget.ts'
import { systemClock } from '../../../node/base/clock.ts'
import { SendBudget } from '../../../node/base/send-budget.ts'
import { LoopbackMesh, type MeshNodeOptions } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, newQueue, SQS_PORT, sqsAt } from './cluster.ts'

const MIB = 1024 * 1024
const token = 'node-token-0123456789'

/** Responses may take 16 MiB. */
async function startNode(options: MeshNodeOptions): Promise<LoopbackMesh> {
  return closeAfterTest(await LoopbackMesh.start({ ...SQS_PORT, gatewayPendingBytesMax: 4 * MIB, ...options }, 1))
}

/** Leaves a response of 12 MiB unread, which is more than the kernel buffers. */
async function stall(sqs: ReturnType<typeof sqsAt>) {
  const queue = await newQueue(sqs)
  for (let i = 0; i < 6; i++) await queue.send('"'.repeat(MIB))
  let signed!: { hostname: string; port: number; headers: Record<string, string>; body: string }
  sqs.middlewareStack.add(
    () => async (args) => {
      signed = args.request as never
      throw new Error('not sent')
    },
    { step: 'deserialize', name: 'capture' },
  )
  await errorOf(queue.receive({ VisibilityTimeout: 600 }))
  sqs.middlewareStack.remove('capture')
  const { hostname, port, headers, body } = signed
  const socket = connect(port, hostname).on('error', () => {})
  closeAfterTest({ close: async () => void socket.destroy() })
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  socket.write(`POST / HTTP/1.1\r\n${lines.join('')}\r\n`)
  socket.write(body)
  await once(socket, 'readable')
  return socket
}

it('A user with unread responses is throttled and loses no message, and other users are served', async () => {
  const mesh = await startNode({ tokens: [token], accessKeySecret: 'x'.repeat(32), handshakeTimeoutMs: 600_000 })
  const { admin } = await mesh.client('n1', { token })
  const sqsOf = async (user: string) => {
    const { id, secret } = await admin.generateAccessKey()
    await admin.setUser(user, { rights: { queues: ['#'] }, accessKeys: { [id]: true } })
    return sqsAt(endpointOf(mesh), { accessKeyId: id, secretAccessKey: secret })
  }
  const [ann, bob] = [await sqsOf('ann'), await sqsOf('bob')]
  const [ofAnn, ofBob] = [await newQueue(ann), await newQueue(bob)]
  const socket = await stall(ann)
  for (const queue of [ofAnn, ofBob]) await queue.send('x'.repeat(MIB))
  for (const VisibilityTimeout of [600, 0]) {
    expect(await errorOf(ofAnn.receive({ VisibilityTimeout }))).toBe('RequestThrottled')
    await eventually(async () => `${await ofAnn.counts()}` === '1,0,0')
  }
  expect(await ofBob.receive()).toHaveLength(1)
  socket.resume()
  const message = await eventually(async () => (await ofAnn.receive())[0])
  expect(message!.Attributes!.ApproximateReceiveCount).toBe('1')
})

it('A connection with an unread response is closed when its memory is needed', async () => {
  const mesh = await startNode({ handshakeTimeoutMs: 300 })
  const sqs = sqsAt(endpointOf(mesh))
  const queue = await newQueue(sqs)
  const socket = await stall(sqs)
  await queue.send('x'.repeat(MIB))
  // After a throttled receive, the queue is empty until the node has put the message back.
  const messages = await eventually(() => queue.receive().then((all) => all.length > 0 && all))
  expect(messages).toHaveLength(1)
  expect(messages[0]!.Body).toHaveLength(MIB)
  await eventually(() => socket.resume().destroyed)
  expect(socket.bytesRead).toBeLessThan(12 * MIB)
})

it.for([
  ['its own if it would have more than half of the budget', { bob: 1, ann: 3 }, 3, ['ann']],
  ['the oldest of any user otherwise', { bob: 6, ann: 1 }, 2, ['bob']],
] as const)('To make room for a user, overdue responses are closed: %s', ([, heldMib, neededMib, closed]) => {
  const budget = new ResponseBudget({
    bytesMax: 10 * MIB,
    sendBudget: new SendBudget(systemClock),
    timeoutMs: 0,
    onClosing() {},
  })
  const reserve = (user: string, mib: number) => {
    const response = new ServerResponse(new IncomingMessage(new Socket()))
    expect(budget.reserve(response, user, mib * MIB)).toBe(true)
    return { user, response }
  }
  const held = Object.entries(heldMib).map(([user, mib]) => reserve(user, mib))
  reserve('ann', neededMib)
  expect(held.filter(({ response }) => response.destroyed).map(({ user }) => user)).toEqual(closed)
})
