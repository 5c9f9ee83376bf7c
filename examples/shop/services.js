/** The shop's backend: what customers may do, the service that they call, and the worker for their orders. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeWord, PermanentError } from 'meshmq'

const DAY_MS = 86_400_000

export async function startServices(client) {
  await client.admin.setUser('customer', {
    trust: { 'shop:aud=web': true },
    rights: { subscribe: ['inbox.{{sub}}.#'], publish: ['shop.checkout'], write: ['orders'] },
    quotas: { messagesPerSecond: 20, bytesPerSecond: 65_536, connectionsPerIdentity: 10, privateQueuesPerIdentity: 20 },
  })
  const [carts, orders] = [client.store('carts'), client.queue('orders')]
  await carts.declare()
  await orders.declare({ results: { ttlMs: DAY_MS }, maxAttempts: 5 })

  // `caller` comes from the customer's token, and a page cannot change it.
  await client.respond('shop.checkout', async ({ caller, body }) => {
    if (body?.item !== 'teapot') {
      // The page sees only errors with a `code` and `data`.
      throw Object.assign(new Error('the shop sells only teapots'), { code: 'UNKNOWN_ITEM', data: ['teapot'] })
    }
    const [cart, content] = [randomUUID(), { customer: caller.subject, item: body.item }]
    await carts.set(cart, content, { ttlMs: DAY_MS })
    return { cart, ...content }
  })

  // A page can put anything into a job. So the job names a cart that nobody can guess, and the cart names the customer.
  const ship = async (message) => {
    const cart = String(message.body?.cart)
    const { customer, item } = (await carts.get(cart))?.value ?? {}
    if (customer === undefined) throw new PermanentError('there is no such cart')
    for (const step of ['charging', 'packing', 'labelling']) {
      await message.progress(step)
      await sleep(1_000)
    }
    // The customer may have left, and the job may run twice.
    const options = { requireQueue: false, dedupId: cart }
    await client.publish(`inbox.${encodeWord(customer)}.shipped`, `A ${item} is on its way to ${customer}`, options)
    return 'shipped'
  }
  await orders.consume(ship, { concurrency: 10 })
}
