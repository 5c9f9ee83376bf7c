/** Tests how an operator finds out in the dashboard what has happened to an order. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { sees } from './actions.ts'
import { openDashboard } from './browser.ts'

it.each([1_280, 375])(
  "The search finds an order's messages, and a message's page has all its copies, at %i px",
  async (width) => {
    const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
    const [shop, worker] = [
      await mesh.client('n1', { name: 'shop' }),
      await mesh.client('n1', { name: '<b>billing-2' }),
    ]
    const [billing, shipping] = [worker.queue('billing'), worker.queue('shipping')]
    for (const queue of [billing, shipping]) {
      await queue.declare({ results: { ttlMs: 3_600_000 } })
      await queue.bind('orders.*')
    }
    const correlationId = '2027-7002'
    const { id } = await shop.publish('orders.created', { total: 17 }, { correlationId })
    const error = new Error(`<img src=x onerror=alert(1)> declined by https://bank.example/${'v2/charges'.repeat(9)}`)
    await (await billing.receive())[0]!.nack({ delayMs: 0, error })
    await (await billing.receive({ waitMs: 10_000 }))[0]!.ack({ result: 'invoice-9.pdf' })
    await worker.publish('invoices.made', 1, { correlationId, requireQueue: false })

    const page = await openDashboard(mesh.url('n1'), '', { viewport: { width, height: 800 } })
    const find = async (text: string) => {
      await page.getByLabel('Find a message by id').fill(text)
      await page.keyboard.press('Enter')
    }
    const fits = () => page.evaluate(() => document.documentElement.scrollWidth <= innerWidth)
    await find(correlationId)
    await sees(page, /n1 knows everything since/)
    const steps = [
      'published by shop',
      `attempt 1 by <b>billing-2 failed: Error: ${error.message}`,
      'acknowledged by <b>billing-2',
      'queued',
      'published by <b>billing-2',
      'routed to no queue',
    ]
    expect(await page.locator('.timeline .step').allInnerTexts()).toEqual(steps)
    expect(await fits()).toBe(true)

    await page.getByRole('link', { name: id }).click()
    await sees(page, 'ready in shipping')
    await sees(page, 'invoice-9.pdf')
    await sees(page, /Publisher\s*shop/)
    await page.getByRole('heading', { name: 'Timeline' }).waitFor()
    expect(await page.locator('.timeline .step').allInnerTexts()).toEqual(steps)
    expect(await fits()).toBe(true)

    await find('2027-7003')
    await sees(page, /knows no message .* '2027-7003'.* An older message may still be queued/)
  },
)

it('Without a journal, the search says so, and the page of a message still works', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ journalBytesMax: 0 }, 1))
  const queue = (await mesh.client('n1')).queue('jobs')
  await queue.declare()
  const { id } = await queue.send('the body')
  await sees((await openDashboard(mesh.url('n1'), 'messages/order-1')).getByRole('alert'), 'keeps no journal')
  const page = await openDashboard(mesh.url('n1'), `messages/${id}`)
  await sees(page, 'the body')
  await sees(page, 'keeps no journal')
  expect(await page.getByRole('alert').count()).toBe(0)
})
