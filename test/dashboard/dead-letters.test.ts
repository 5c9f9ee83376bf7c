/** Tests how many dead letters are found, redriven and deleted at once. */

import { expect, it } from 'vitest'
import type { Queue } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { go, runAction, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

async function start() {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  return { client: await mesh.client('n1'), open: (route = 'dead-letters') => openDashboard(mesh.url('n1'), route) }
}

async function fail(queue: Queue, count: number, errorOf: (n: number) => Error | string = () => 'refused') {
  await queue.declare()
  await queue.sendBatch(Array.from({ length: count }, (_, n) => ({ body: { n } })))
  for (let left = count; left > 0;) {
    const messages = await queue.receive({ max: 100 })
    await Promise.all(messages.map((message) => message.reject({ error: errorOf(message.body.n) })))
    left -= messages.length
  }
}

const readyIn = async (queue: Queue) => (await queue.stats({ consistent: true })).ready

it('Dead letters are counted by error, and one step redrives all with an error or a text', async () => {
  const { client, open } = await start()
  const jobs = client.queue('jobs')
  await fail(jobs, 300, (n) =>
    n % 5 < 2 ? new RangeError(`order ${n} is too large`) : new TypeError(n % 5 === 2 ? 'no answer' : 'no address'),
  )
  const page = await open()
  const errors = page.getByRole('region', { name: 'Errors' })
  await errors.getByRole('row', { name: /^RangeError: order # is too large 120/ }).waitFor()
  expect(await runAction(errors.getByRole('row', { name: /^TypeError: no answer 60/ }), 'Redrive')).toBe(
    '60 messages redriven.',
  )
  await page.getByLabel('Search errors').fill('"n": 299')
  await sees(errors, 'Found 1 in 240 messages.')
  await page.getByLabel('Search errors').fill('RangeError')
  expect(await runAction(page, 'Redrive 120 found')).toBe('120 messages redriven.')
  await sees(errors, 'Found 0 in 120 messages.')
  await page.getByLabel('Search errors').fill('no address')
  expect(await runAction(page, 'Delete 120 found')).toBe('120 messages deleted.')
  await sees(page, 'There are no dead letters.')
  expect(await readyIn(jobs)).toBe(180)
})

it('The buttons beside a chosen group cover only that group, and those of a deleted queue say why they stay', async () => {
  const { client, open } = await start()
  for (const [name, count] of [
    ['few', 3],
    ['many', 7],
    ['gone', 2],
  ] as const)
    await fail(client.queue(name), count)
  await client.queue('gone').delete()
  const page = await open()
  await page.getByRole('link', { name: 'few', exact: true }).click()
  expect(await runAction(page, 'Redrive these')).toBe('3 messages redriven.')
  expect(await readyIn(client.queue('many'))).toBe(0)
  const gone = page.getByRole('row', { name: /^gone rejected/ })
  await gone.getByRole('button', { name: 'Redrive' }).click()
  await sees(page.getByRole('dialog'), 'There is no queue gone.')
  await page.getByRole('button', { name: 'Cancel' }).click()
  expect(await runAction(gone, 'Redrive')).toMatch(/^0 messages redriven\. There is no queue gone\./)
  expect(await runAction(gone, 'Delete')).toBe('2 messages deleted.')
  expect(await client.deadLetterCounts()).toMatchObject([{ queue: 'many', messages: 7 }])
})

it('A flow resumes when its failed parents and children are redriven as a selection', async () => {
  const { client, open } = await start()
  for (const name of ['ship', 'pack', 'charge']) await client.queue(name).declare()
  const pack = { queue: 'pack', body: 1, children: [{ queue: 'charge', body: 1 }] }
  const { id } = await client.flow({ queue: 'ship', body: 1, children: [pack] })
  await (await client.queue('charge').receive())[0]!.reject({ error: 'declined' })
  const page = await open()
  await page.getByRole('checkbox').nth(2).waitFor()
  await page.getByRole('button', { name: 'Select this page' }).click()
  expect(await runAction(page, 'Redrive 3 selected')).toBe('3 messages redriven.')
  expect(await client.queue('ship').status(id)).toMatchObject({ state: 'blocked' })
  expect(await client.deadLetterCounts()).toEqual([])
})

it("A queue's tab has the dead letters in its former dead-letter queue", async () => {
  const { client, open } = await start()
  for (const name of ['old', 'new']) await client.queue(name).declare()
  await client.queue('jobs').declare({ deadLetter: 'old' })
  await fail(client.queue('jobs'), 2)
  await client.queue('jobs').declare({ deadLetter: 'new' })
  await fail(client.queue('other'), 1)
  const page = await open('queues/jobs')
  await go(page, 'Dead 2')
  await page.getByRole('row', { name: /^jobs rejected old 2/ }).waitFor()
})

it('Only an error with many variants is merged, and a dialog names the error or counts those that arrive', async () => {
  const { client, open } = await start()
  const jobs = client.queue('jobs')
  await fail(jobs, 15, (n) => (n < 12 ? `amount ${n} is too large` : `HTTP ${n === 12 ? 404 : 503}`))
  const page = await open()
  await page.getByRole('row', { name: /^amount # is too large 12/ }).waitFor()
  await page
    .getByRole('row', { name: /^HTTP 503 2/ })
    .getByRole('button', { name: 'Delete' })
    .click()
  await sees(page.getByRole('dialog'), 'deletes 2 dead letters of jobs with “HTTP 503”')
  await page.keyboard.press('Escape')
  await page
    .getByRole('row', { name: /^jobs rejected/ })
    .getByRole('button', { name: 'Delete' })
    .click()
  await sees(page.getByRole('dialog'), '(15 at present)')
  await fail(jobs, 2)
  await sees(page.getByRole('dialog'), '(17 at present)')
})

it('An open dialog of a group does not spread to all groups when its own is gone', async () => {
  const { client, open } = await start()
  for (const name of ['a', 'b', 'c']) await fail(client.queue(name), 1)
  const page = await open()
  await page.getByRole('link', { name: 'a', exact: true }).click()
  await page.getByRole('button', { name: 'Delete these' }).click()
  await client.queue('a').redrive({ own: true })
  await page.locator('main button', { hasText: 'Delete all' }).waitFor()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete these' }).click()
  await sees(page.getByRole('dialog'), '0 messages deleted.')
})

it('Redrive all resumes a flow whose jobs are in several dead-letter queues', async () => {
  const { client, open } = await start()
  for (const name of ['z.dead', 'ship']) await client.queue(name).declare()
  await client.queue('charge').declare({ deadLetter: 'z.dead' })
  const { id } = await client.flow({ queue: 'ship', body: 1, children: [{ queue: 'charge', body: 1 }] })
  await (await client.queue('charge').receive())[0]!.reject({ error: 'declined' })
  expect(await runAction(await open(), 'Redrive all')).toBe('2 messages redriven.')
  expect(await client.queue('ship').status(id)).toMatchObject({ state: 'blocked' })
})

it('A user is told only the dead-letter queues whose counts it may read', async () => {
  const token = 'a-token-that-nobody-guesses-in-time'
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const client = await mesh.client('n1', { token })
  for (const deadLetter of ['ops.old', 'ops.new']) {
    await client.queue(deadLetter).declare()
    await client.queue('t.jobs').declare({ deadLetter })
    await fail(client.queue('t.jobs'), 1)
  }
  await client.admin.setUser('ann', { password: token, rights: { read: ['t.#'], write: ['t.#'] } })
  const ann = RawClient.of(await mesh.client('n1', { user: 'ann', password: token }))
  expect(await ann.query('deadLetterQueues', { origin: 't.jobs', consistent: true })).toEqual(['ops.new'])
})

it('The count by error is repeated only on request', async () => {
  const { client, open } = await start()
  await fail(client.queue('jobs'), 1)
  const page = await open()
  await sees(page, /Counted 1 message\. As of \d/)
  await fail(client.queue('jobs'), 2)
  await page.getByRole('checkbox').nth(2).waitFor()
  await sees(page, 'Counted 1 message.')
  await sees(page, 'These counts are old: there are 3 dead letters now.')
  await page.getByRole('button', { name: 'Count again' }).click()
  await page.getByRole('row', { name: /^refused 3/ }).waitFor()
  await page.getByText('These counts are old').waitFor({ state: 'detached' })
  await runAction(
    page
      .getByRole('row')
      .filter({ has: page.getByRole('checkbox') })
      .first(),
    'Remove',
  )
  await sees(page, 'These counts are old: there are 2 dead letters now.')
})

it('The buttons of an old row spare the messages that have another error now', async () => {
  const { client, open } = await start()
  const jobs = client.queue('jobs')
  await fail(jobs, 20, () => new TypeError('old'))
  // The table stays on the page while the others are away.
  await fail(client.queue('other'), 1)
  const page = await open()
  const row = page.getByRole('row', { name: /^TypeError: old 20/ })
  await row.waitFor()
  await jobs.redrive({ own: true })
  for (let left = 20; left > 0; left--)
    await (await jobs.receive({ max: 1 }))[0]!.reject({ error: left > 5 ? 'new' : new TypeError('old') })
  expect(await runAction(row, 'Delete')).toBe('5 messages deleted. The other 15 were gone or have another error now.')
  await page.getByRole('row', { name: /^new 15/ }).waitFor()
})

it('Errors that differ in a status or at the end of a long text have their own rows, and a cut is marked', async () => {
  const { client, open } = await start()
  const long = 'very '.repeat(50)
  const rare = [`${long}old`, `${long}new`, `so ${long}`]
  await fail(client.queue('jobs'), 53, (n) => rare[n - 50] ?? `order ${n}: answered ${n < 30 ? 503 : 402}`)
  const errors = (await open()).getByRole('region', { name: 'Errors' })
  for (const name of [
    /^order #: answered 503 30/,
    /^order #: answered 402 20/,
    /old 1/,
    /new 1/,
    /^so .*… \(cut: 253 /,
  ])
    await errors.getByRole('row', { name }).waitFor()
})

it('A deletion that is refused for some dead letters says that it has happened in part', async () => {
  const { client, open } = await start()
  await client.queue('kept').declare()
  await client.queue('b').declare({ deadLetter: 'kept' })
  for (const name of ['a', 'b']) await fail(client.queue(name), 1)
  const page = await open()
  await page
    .getByRole('row', { name: /^refused 2/ })
    .getByRole('button', { name: 'Delete' })
    .click()
  await client.queue('b').delete()
  await client.queue('kept').delete()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await sees(page.getByRole('dialog'), 'This has happened in part')
})
