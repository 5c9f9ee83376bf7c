/** Tests transactions from end to end: on real nodes, while leaders and connections are lost. */
import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { startInMemory } from '../support/in-memory.ts'
import { LoopbackMesh } from './mesh.ts'

async function declared(client: Client): Promise<void> {
  for (const name of ['orders', 'invoices', 'parcels']) await client.queue(name).declare()
}

async function bodiesIn(client: Client, queue: string): Promise<number[]> {
  const bodies: number[] = []
  for (;;) {
    const messages = await client.queue<number>(queue).receive({ max: 100 })
    if (messages.length === 0) return bodies.sort((a, b) => a - b)
    for (const { body } of messages) bodies.push(body)
    await Promise.all(messages.map((message) => message.ack()))
  }
}

it('Each order gets one invoice and one parcel, although leaders stop and the worker moves between nodes', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf(mesh.urls, { logger: false })
  const worker = await mesh.clientOf(mesh.urls, { logger: false })
  await declared(client)
  const ids = Array.from({ length: 300 }, (_, i) => i + 1)
  let handled = 0
  await worker.queue<number>('orders').consume(
    async (order) => {
      await worker.transaction((tx) => {
        tx.ack(order)
        tx.send('invoices', order.body)
        tx.send('parcels', order.body)
      })
      handled++
    },
    { concurrency: 8 },
  )
  const sent = ids.map((id) => client.queue('orders').send(id))
  for (const share of [50, 150]) {
    await eventually(() => handled >= share)
    const leader = await mesh.leader()
    await mesh.stopNode(leader)
    await mesh.startNode(leader)
    await mesh.ready()
  }
  await Promise.all(sent)
  const isDone = async () => {
    const { ready, unsettled, delayed } = await client.queue('orders').stats({ consistent: true })
    return ready + unsettled + delayed === 0
  }
  await eventually(isDone)
  expect(await bodiesIn(client, 'invoices')).toEqual(ids)
  expect(await bodiesIn(client, 'parcels')).toEqual(ids)
})

it('Half of a transaction is never visible, and a refused one leaves its message with the handler', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  await declared(client)
  await client.queue('parcels').declare({ maxLength: 1, overflow: 'reject' })
  await client.queue('orders').send(1)
  const [order] = await client.queue('orders').receive()
  const transact = () =>
    client.transaction((tx) => {
      tx.ack(order!)
      tx.send('invoices', 1)
      tx.send('parcels', 1)
    })
  await client.queue('parcels').send(0)
  await expect(transact()).rejects.toMatchObject({ code: 'QueueFull', retryable: true, outcome: 'not-applied' })
  expect(await client.queue('invoices').stats({ consistent: true })).toMatchObject({ ready: 0 })
  expect(await client.queue('orders').stats({ consistent: true })).toMatchObject({ unsettled: 1 })
  expect(await client.queue('parcels').purge()).toMatchObject({ ready: 1 })
  const { ids } = await transact()
  const [invoice] = await client.queue('invoices').receive()
  expect(invoice).toMatchObject({ id: ids[0], body: 1 })
  expect(await client.queue('orders').stats({ consistent: true })).toMatchObject({ unsettled: 0, ready: 0 })
  await invoice!.ack()
})
