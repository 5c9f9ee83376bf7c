/** The shop's backend: what customers may do, the services that they call, and the worker for their orders. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeWord, PermanentError } from 'meshmq'

const DAY_MS = 86_400_000

export async function startServices(client) {
  await client.admin.setUser('customer', {
    trust: { 'shop:aud=web': true },
    rights: {
      read: ['#key:notices/{{sub}}', '#key:answers/{{sub}}.*'],
      subscribe: ['news.*'],
      publish: ['shop.*'],
      write: ['orders', 'questions'],
    },
    quotas: { messagesPerSecond: 20, bytesPerSecond: 65_536, connectionsPerIdentity: 10, privateQueuesPerIdentity: 20 },
  })
  const [carts, orders, notices] = [client.store('carts'), client.queue('orders'), client.stream('notices')]
  await carts.declare()
  await orders.declare({ results: { ttlMs: DAY_MS }, maxAttempts: 5 })
  await notices.declare({ keys: true, maxKeys: 100_000, retention: { ageMs: 30 * DAY_MS } })

  // Stands in for your database.
  const sold = new Set()
  await client.respond('shop.sold', () => sold.size)

  await client.respond('shop.quotes', async function* () {
    for (const quote of ['Post: 4 €', 'Courier: 9 €', 'Bicycle: 6 €']) yield await sleep(1_000, quote)
  })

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
    // The key says who may read the notice. The job may run twice.
    const options = { key: encodeWord(customer), dedupId: cart }
    await notices.append('notice.shipped', `A ${item} is on its way to ${customer}`, options)
    await client.publish('news.sold', sold.add(cart).size, { requireQueue: false })
    return 'shipped'
  }
  await orders.consume(ship, { concurrency: 10 })
}
