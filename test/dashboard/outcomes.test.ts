/** Tests that actions report what has really happened. */
import { expect, it } from 'vitest'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { failAction, go, runAction, sees, visit } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

const token = 'a-token-that-nobody-guesses-in-time'

async function start(route: string) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const page = await openDashboard(mesh.url('n1'), route)
  await logIn(page, '', token)
  return { mesh, page, client: await mesh.client('n1', { token }) }
}

it('A declaration and an emptied field name the override that wins', async () => {
  const { client, page } = await start('queues')
  await client.admin.setQueues('mail.*', { ttlMs: 14 * 86_400_000 })
  const wins = 'But “Message TTL” is 14 d, by an operator’s override for the pattern mail.*.'
  expect(await runAction(page, 'Declare queue', { Name: 'mail.out', 'Message TTL': '7' })).toContain(wins)
  await go(page, 'Settings')
  await page.getByRole('row', { name: 'Message TTL 14 d operator, by the pattern mail.*' }).waitFor()
  await page.getByRole('button', { name: 'Override settings' }).click()
  const ttl = page.getByLabel(/^Message TTL/)
  expect([await ttl.inputValue(), await ttl.getAttribute('placeholder')]).toEqual(['', '14'])
  await page.getByLabel('Unit of Message TTL').selectOption({ label: 'hours' })
  await page.getByPlaceholder('336').waitFor()
  await page.getByRole('button', { name: 'Cancel' }).click()
  await runAction(page, 'Override settings', { 'Message TTL': '2' })
  await page.getByRole('row', { name: 'Message TTL 2 d operator ttlMs' }).waitFor()
  expect(await runAction(page, 'Override settings', { 'Message TTL': '' })).toContain(wins)
})

it('An action on what is gone, or exists already, says so', async () => {
  const { client, page } = await start('virtual-hosts')
  const [jobs, raw] = [client.queue('jobs'), RawClient.of(client)]
  await client.admin.addVirtualHost('shop')
  expect(await failAction(page, 'Add virtual host', { Name: 'shop' })).toContain('exists already')
  const binding = { exchange: 'amq.direct', queue: 'jobs', key: 'k' }
  await jobs.declare()
  await jobs.bind('orders.*')
  await raw.command({ type: 'bindExchange', ...binding })
  await client.schedule('nightly', { everyMs: 3_600_000 }, { queue: 'jobs', body: 1 })
  for (const [route, button, change, outcome] of [
    ['schedules/nightly', 'Remove', () => client.unschedule('nightly'), 'the schedule nightly is already gone'],
    [
      'exchanges/amq.direct',
      'Unbind',
      () => raw.command({ type: 'unbindExchange', ...binding }),
      'the binding is already gone',
    ],
    ['queues/jobs?tab=bindings', 'Unbind', () => jobs.unbind('orders.*'), 'the binding is already gone'],
    ['queues/jobs', 'Delete queue', () => jobs.delete(), "there is no queue 'jobs'"],
  ] as const) {
    await visit(page, route)
    await page.getByRole('button', { name: button }).click()
    await change()
    await page.getByRole('dialog').getByRole('button', { name: button }).click()
    await sees(page.getByRole('dialog'), `Nothing has changed: ${outcome}`)
    await page.keyboard.press('Escape')
  }
})

it('An exchange that takes dead letters stays, and a delayed one delays by x-delay', async () => {
  const { client, page } = await start('exchanges/later')
  const [jobs, raw] = [client.queue('jobs'), RawClient.of(client)]
  await raw.command({ type: 'declareExchange', exchange: 'later', kind: 'fanout', delayed: true })
  await jobs.declare({ deadLetter: { exchange: 'later' } })
  await raw.command({ type: 'bindExchange', exchange: 'later', queue: 'jobs', key: '' })
  expect(await failAction(page, 'Delete exchange')).toContain("the dead letters of the queue 'jobs' lead to it")
  const published = await runAction(page, 'Publish message', { Body: '1', Headers: 'x-delay: 3600000' })
  expect((await client.find(/as (.*)\.$/.exec(published)![1]!)).copies).toMatchObject([{ state: 'delayed' }])
})

it('The first user beside tokens is no admin, keeps SCRAM with its own password, and can always log out', async () => {
  const { client, page } = await start('users')
  const secret = (password: string) => ({ 'New password': password, Repeat: password })
  await runAction(page, 'Add user', { Name: 'ann', ...secret('the first password') })
  expect((await client.admin.users())[0]!.rights.admin).toBeFalsy()
  await visit(page, 'users/ann')
  expect(await runAction(page, 'Trust an identity', { 'Trust rule': 'corp:sub=*' })).toContain('have no wildcards')
  await client.admin.setUser('ann', { password: 'the first password', scram: true })
  await page.getByRole('button', { name: 'Log out' }).click()
  await logIn(page, 'ann', 'the first password')
  await runAction(page, 'Password', secret('the second password'))
  expect(await client.admin.users()).toMatchObject([{ hasScram: true }])
  await client.admin.setUser('ann', { quotas: { connections: 0 } })
  await logIn(page, 'ann', 'the second password')
  await sees(page, 'The last attempt failed')
  await page.getByRole('button', { name: 'Log out' }).click()
  await page.getByLabel('Password or token').waitFor()
})

it('Going back closes a dialog', async () => {
  const { client, page } = await start('queues/one')
  for (const name of ['one', 'two']) await client.queue(name).declare()
  await visit(page, 'queues/two')
  await page.getByRole('heading', { name: 'two' }).waitFor()
  await page.getByRole('button', { name: 'Purge' }).click()
  await sees(page.getByRole('dialog'), 'in two')
  await page.goBack()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
})

it('An override says which messages it removes, and an open Purge counts those that arrive', async () => {
  const { client, page } = await start('queues')
  const jobs = client.queue('jobs')
  await jobs.declare({ maxBytes: 1_050_000, overflow: 'drop-oldest' })
  await jobs.sendBatch([1, 2, 3, 4, 5].map((body) => ({ body })))
  await visit(page, 'queues/jobs?tab=settings')
  await page.getByRole('row', { name: /^Maximum bytes 1,050,000 bytes/ }).waitFor()
  await page.getByRole('button', { name: 'Override settings' }).click()
  const dialog = page.getByRole('dialog')
  for (const [label, value, warning] of [
    [/^Maximum length/, '2', 'This drops 3 of 5 messages now.'],
    [/^Message TTL/, '1', 'The TTL of 1 s also applies to the 5 ready messages.'],
    [/^Expires when/, '1', 'After 1 s without use, the queue is deleted with its 5 messages'],
  ] as const) {
    await dialog.getByLabel(label).fill(value)
    await sees(dialog, warning)
  }
  await page.keyboard.press('Escape')
  await page.getByRole('button', { name: 'Purge' }).click()
  await sees(dialog, '5 messages')
  await jobs.send(6)
  await sees(dialog, '6 messages')
})

it('A binding that exists is not reported as added', async () => {
  const { client, page } = await start('queues/jobs?tab=bindings')
  await client.queue('jobs').declare()
  for (const Exchange of ['amq.direct', 'amq.topic']) {
    const fields = { Exchange, 'Binding key': 'k' }
    expect(await runAction(page, 'Bind to exchange', fields)).toBe('The binding is added.')
    expect(await failAction(page, 'Bind to exchange', fields)).toBe('Nothing has changed: the binding exists already')
  }
})

it('Of two patterns with one value, the settings name the more specific one', async () => {
  const { client, page } = await start('queues/mail.eu.out?tab=settings')
  for (const pattern of ['mail.eu.*', 'mail.#']) await client.admin.setQueues(pattern, { ttlMs: 2_000 })
  await client.queue('mail.eu.out').declare()
  await page.getByRole('row', { name: 'Message TTL 2 s operator, by the pattern mail.eu.*' }).waitFor()
})

it('The radio buttons of a new user are as large as its checkboxes', async () => {
  const { page } = await start('users')
  await page.getByRole('button', { name: 'Add user' }).click()
  const heightOf = async (role: 'radio' | 'checkbox') => (await page.getByRole(role).first().boundingBox())!.height
  expect(await heightOf('radio')).toBe(await heightOf('checkbox'))
})
