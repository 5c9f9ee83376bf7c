/** The types of the SDK. The compiler checks these functions (`npm run types`); the lines marked as errors must be. */
import { describe, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { type Client, type ClusterStatus, type QueueStats, reply, topic } from '../../client/index.ts'
import type { NodeStatus } from '../../node/index.ts'
import type { QueueStats as MachineQueueStats } from '../../node/machine/index.ts'

const Ask = z.object({ sku: z.number() })
/** Its input differs from its output. */
const Answer = z.object({ price: z.number(), currency: z.string().default('EUR') })
const price = topic('price', Ask, Answer)

/** The names of an object's fields, without its index signature. */
type Fields<T> = keyof { [K in keyof T as string extends K ? never : K]: 0 }
type Mutable<T> = T extends object ? { -readonly [K in keyof T]: Mutable<T[K]> } : T

describe('the compiler', () => {
  it('checks the result in a transaction, and the outcomes of children', () => {
    const use = async (client: Client) => {
      const renders = client.queue<number>('renders').returning<{ file: string }>()
      await renders.consume(async (job) => {
        await client.transaction((tx) => {
          tx.ack(job, { result: { file: 'a.pdf' } })
          // @ts-expect-error: a file is a string
          tx.ack(job, { result: { file: 1 } })
        })
        for (const child of await job.childOutcomes<number>()) {
          // @ts-expect-error: the child may have failed
          child.value
          if (child.status === 'fulfilled') expectTypeOf(child.value).toEqualTypeOf<number>()
        }
        return { file: 'a.pdf' }
      })
      const received = await renders.receive()
      await client.transaction((tx) => {
        received.forEach(tx.ack)
        tx.ack(received[0]!, { result: 1 })
      })
    }
    expectTypeOf(use).toBeFunction()
  })

  it('checks both directions of a request', () => {
    const use = async (client: Client) => {
      await client.respond(price, ({ body }) => ({ price: body.sku }))
      await client.respond(price, async () => reply({ price: 3 }, { headers: { a: 1 } }))
      // @ts-expect-error: a price is a number
      await client.respond(price, () => ({ price: 'three' }))
      // @ts-expect-error: the price is missing
      await client.respond(price, async () => ({}))
      // @ts-expect-error: the same within `reply`
      await client.respond(price, () => reply({ cost: 3 }))
      // @ts-expect-error: no reply
      await client.respond(price, () => {})
      // @ts-expect-error: a sku is a number
      await client.request(price, { sku: 'seven' })
      return (await client.request(price, { sku: 7 })).body
    }
    expectTypeOf(use).returns.resolves.toEqualTypeOf<{ price: number; currency: string }>()
  })

  it('checks what a handler yields, and types the chunks and the results of requestAll', () => {
    const use = async (client: Client) => {
      await client.respond(price, async function* ({ body }) {
        yield { price: body.sku }
        yield reply({ price: 3 }, { headers: { a: 1 } })
      })
      // @ts-expect-error: a price is a number
      await client.respond(price, async function* () {
        yield { price: 3 }
        yield { price: 'three' }
      })
      // @ts-expect-error: the same within `reply`
      await client.respond(price, async function* () {
        yield reply({ cost: 3 })
      })
      // @ts-expect-error: a sku is a number
      client.requestStream(price, { sku: 'seven' })
      // @ts-expect-error: likewise
      await client.requestAll(price, { sku: 'seven' })
      for await (const { body } of client.requestStream(price, { sku: 7 }))
        expectTypeOf(body).toEqualTypeOf<z.output<typeof Answer>>()
      for (const result of await client.requestAll(price, { sku: 7 }))
        if (result.status === 'fulfilled') expectTypeOf(result.value.body).toEqualTypeOf<z.output<typeof Answer>>()
    }
    expectTypeOf(use).toBeFunction()
  })

  it('checks the bodies of transactions and batches', () => {
    const use = async (client: Client) => {
      const [asks, answers] = [client.queue<{ sku: number }>('asks'), client.queue('answers', Answer)]
      await client.transaction((tx) => {
        tx.send(asks, { sku: 7 })
        tx.send(answers, { price: 3 })
        tx.send(client.queue('untyped'), 'anything')
        tx.publish(price, { sku: 7 })
        // @ts-expect-error: a sku is a number
        tx.send(asks, { sku: 'seven' })
        // @ts-expect-error: the price is missing
        tx.send(answers, {})
        // @ts-expect-error: a sku is a number
        tx.publish(price, { sku: 'seven' })
      })
      // @ts-expect-error: a sku is a number
      await asks.sendBatch([{ body: { sku: 'seven' } }])
      return (await answers.sendBatch([{ body: { price: 3 }, delayMs: 5 }]))[0]!.id
    }
    expectTypeOf(use).returns.resolves.toEqualTypeOf<string | undefined>()
  })

  it("knows each field of a queue's stats, with the type that the machine gives it", () => {
    expectTypeOf<Exclude<keyof MachineQueueStats, Fields<QueueStats>>>().toBeNever()
    expectTypeOf<Mutable<MachineQueueStats>>().toExtend<QueueStats>()
    expectTypeOf<QueueStats['deadLettered']>().toEqualTypeOf<number>()
    expectTypeOf<QueueStats['maxAttempts']>().toEqualTypeOf<number | undefined>()
  })

  it("knows each field of the cluster's status, with the type that the node gives it", () => {
    expectTypeOf<Exclude<keyof NodeStatus, Fields<ClusterStatus>>>().toEqualTypeOf<'stateHash' | 'stale'>()
    expectTypeOf<Mutable<NodeStatus>>().toExtend<ClusterStatus>()
    expectTypeOf<Client['admin']['cluster']>().returns.resolves.toEqualTypeOf<ClusterStatus>()
  })
})
