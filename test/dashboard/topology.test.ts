/** Tests how an operator declares, binds and deletes in the dashboard: queues, exchanges, virtual hosts and schedules. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { failAction, go, runAction, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

const phone = { viewport: { width: 375, height: 700 } }

let mesh: LoopbackMesh
let url: string

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  url = mesh.url('n1')
})

afterAll(() => mesh.close())

it('The empty overview leads to a first queue, which is then bound, changed and deleted', async () => {
  const queue = (await mesh.clientOf([url])).queue('first')
  const stats = () => queue.stats({ consistent: true })
  const page = await openDashboard(url, '', phone)
  await sees(page, `npx meshmq pub orders.created hello -s ${url}`)
  await runAction(page, 'Declare queue', {
    Name: 'first',
    'Bind to': 'a.*',
    'Maximum attempts': '3',
    'Message TTL': '90',
  })
  expect(await stats()).toMatchObject({ bindings: ['a.*'], maxAttempts: 3, ttlMs: 90_000 })

  await go(page, 'Bindings')
  await runAction(page, 'Bind to topics', { Pattern: 'b.#' })
  await runAction(page.getByRole('row', { name: 'a.*' }), 'Unbind')
  expect(await stats()).toMatchObject({ bindings: ['b.#'] })

  await go(page, 'Settings')
  await page.getByRole('row', { name: 'Message TTL 1 min 30 s declaration' }).waitFor()
  await runAction(page, 'Override settings', { 'Maximum attempts': '5' })
  await page.getByRole('row', { name: 'Maximum attempts 5 operator' }).waitFor()
  await runAction(page, 'Override settings', { 'Maximum attempts': '' })
  await page.getByRole('row', { name: 'Maximum attempts 3 declaration' }).waitFor()

  await go(page, 'Queues')
  const again = { Name: 'first', 'Maximum attempts': '1' }
  expect(await failAction(page, 'Declare queue', again)).toBe('Nothing has changed: the queue first exists already')
  await page.getByRole('link', { name: 'first' }).click()
  await runAction(page, 'Delete queue')
  await page.getByRole('heading', { level: 1, name: 'Queues' }).waitFor()
  await expect(stats()).rejects.toMatchObject({ code: 'NotFound' })
})

it('An exchange of a virtual host is declared, bound, published to and deleted', async () => {
  const client = await mesh.clientOf([url])
  const page = await openDashboard(url, 'virtual-hosts', phone)
  await runAction(page, 'Add virtual host', { Name: 'shop' })
  const queue = client.queue('shop.german')
  await queue.declare()

  await go(page, 'Exchanges')
  await page.getByRole('link', { name: 'shop.amq.direct' }).waitFor()
  await runAction(page, 'Declare exchange', { Name: 'mail', 'Virtual host': 'shop', Type: 'headers', Delayed: true })
  await sees(page, 'virtual host shop')
  await runAction(page, 'Add binding', { Destination: 'shop.german', Arguments: 'x-match: all\nlanguage: de' })
  expect(await client.admin.exchanges()).toContainEqual(
    expect.objectContaining({ exchange: 'shop.mail', kind: 'headers', delayed: true }),
  )
  expect(await failAction(page, 'Publish message', { Body: '1', Headers: 'language: fr' })).toMatch(/no queue/)
  await runAction(page, 'Publish message', { 'Routing key': 'any key', Body: '2', Headers: '{ "language": "de" }' })
  expect(await queue.peek({ max: 2 })).toMatchObject([{ exchange: 'shop.mail', topic: 'any key', body: 2 }])
  await runAction(page, 'Unbind')
  expect((await queue.stats({ consistent: true })).boundTo).toBeUndefined()
  await runAction(page, 'Delete exchange')
  expect((await client.admin.exchanges()).map(({ exchange }) => exchange)).not.toContain('shop.mail')

  await go(page, 'Virtual hosts')
  expect(await failAction(page, 'Remove')).toMatch(/queue/)
  await runAction(page, 'Remove', { 'Its queues': 'Keep them in /, under their full names' })
  expect(await client.admin.virtualHosts()).toEqual([])
  expect(await queue.stats()).toMatchObject({ ready: 1 })
})

it('A schedule is added, run, paused, resumed and removed', async () => {
  const client = await mesh.clientOf([url])
  await client.queue('reports').declare()
  const page = await openDashboard(url, 'schedules', phone)
  const fields = { Id: 'yearly', Destination: 'reports', Body: '"sales"', 'Time zone': 'Asia/Tokyo' }
  expect(await failAction(page, 'Add schedule', { ...fields, Cron: 'often' })).toMatch(/cron/i)
  await runAction(page, 'Add schedule', { ...fields, Cron: '0 0 29 2 *' })
  expect(await failAction(page, 'Add schedule', { ...fields, Cron: '@daily' })).toMatch(/exists already/)
  const interval = { Repeat: 'At an interval', Interval: '2', 'Unit of Interval': 'days' }
  await runAction(page, 'Add schedule', { Id: 'sync', ...interval, Destination: 'prices', Type: 'Topic', Body: '1' })
  expect(await client.schedules()).toMatchObject([
    { id: 'sync', everyMs: 172_800_000, topic: 'prices' },
    { id: 'yearly', cron: '0 0 29 2 *', timeZone: 'Asia/Tokyo', queue: 'reports' },
  ])

  await page.getByRole('link', { name: 'yearly' }).click()
  await runAction(page, 'Run now')
  expect(await client.queue('reports').receive({ waitMs: 15_000 })).toMatchObject([{ body: 'sales' }])
  await sees(page, 'Last run')
  await runAction(page, 'Pause')
  expect(await client.getSchedule('yearly')).toMatchObject({ paused: true })
  await runAction(page, 'Resume')
  expect(await client.getSchedule('yearly')).not.toHaveProperty('paused')
  await runAction(page, 'Remove')
  expect(await client.schedules()).toMatchObject([{ id: 'sync' }])
})

it('An exchange shows its binding to a stream, which can be removed', async () => {
  const { admin } = await mesh.clientOf([url])
  const boundTo = [{ exchange: 'amq.direct', key: 'click' }]
  await admin.importDefinitions({ streams: [{ stream: 'clicks', retention: 'forever', boundTo }] })
  const page = await openDashboard(url, 'exchanges/amq.direct')
  await runAction(page.getByRole('row', { name: 'Stream clicks' }), 'Unbind')
  expect(await admin.route('click', { exchange: 'amq.direct' })).not.toHaveProperty('streams')
})

it('A protected queue and stream are marked, and offer no deletion', async () => {
  const client = await mesh.clientOf([url])
  await client.admin.importDefinitions({ streams: [{ stream: 'kept.events', retention: 'forever' }] })
  await client.queue('kept.jobs').declare()
  await client.admin.protect('kept.#')
  const page = await openDashboard(url, 'streams')
  await page.getByRole('row', { name: 'kept.events protected' }).getByRole('link').click()
  await page.getByRole('heading', { name: 'kept.events' }).waitFor()
  await page.getByTitle('The pattern kept.# keeps it').waitFor()
  expect(await page.getByRole('button', { name: 'Delete stream' }).count()).toBe(0)
  await go(page, 'Queues')
  await page.getByRole('row', { name: 'kept.jobs protected' }).getByRole('link').click()
  await page.getByRole('button', { name: 'Pause' }).waitFor()
  await page.getByTitle('The pattern kept.# keeps it').waitFor()
  expect(await page.getByRole('button', { name: /Purge|Delete queue/ }).count()).toBe(0)
})

it('A limit is changed, and gets its default again if the field is empty', async () => {
  const page = await openDashboard(url, '', phone)
  await go(page, 'Limits')
  const row = page.getByRole('row', { name: 'redisGroups' })
  expect(await runAction(row, 'Change', { Limit: '77' })).toBe('The limit redisGroups is now 77.')
  await sees(row, '77')
  await row.getByRole('button', { name: 'Change' }).click()
  await sees(
    page.getByRole('dialog'),
    /^Changes redisGroups\. The highest possible limit is [\d,]+, and an empty field/,
  )
  await page.keyboard.press('Escape')
  expect(await runAction(row, 'Change', { Limit: '' })).toBe('The limit redisGroups is now 10,000.')
  await sees(row, '10,000')
})

it('The page Redis shows the keys of each database', async () => {
  const store = (await mesh.clientOf([url])).store('meshmq.keys')
  await store.declare()
  await store.set('db12.greeting', 'hello')
  const page = await openDashboard(url, '', phone)
  await go(page, 'Redis')
  await go(page, 'Usage')
  await sees(page.getByRole('row', { name: /^12 1 / }), '20 B')
})
