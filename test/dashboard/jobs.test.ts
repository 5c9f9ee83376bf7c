/** Tests what the dashboard shows of job frameworks and of Redis's keys. */
import { expect, it } from 'vitest'
import { bullmqAt } from '../adapters/redis/bullmq.ts'
import { REDIS_PORT, redisAt } from '../adapters/redis/cluster.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { go, sees, visit } from './actions.ts'
import { openDashboard } from './browser.ts'

const HTML = '<img src=x onerror=alert(1)>'

it("A problem leads to BullMQ's failed job, tasks show their arguments, and users' HTML stays text", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const queue = await bullmqAt(mesh).withFailures('mail', ['timeout', HTML, HTML])
  await queue.addBulk(new Array(60).fill({ name: 'send', data: {} }))
  const headers = { task: 'mail.send', id: '1', argsrepr: `('${HTML}',)`, kwargsrepr: '{}' }
  await redisAt(mesh)
    .pipeline()
    .lpush('celery', JSON.stringify({ body: 'gAQ=', headers, properties: {} }))
    .hset('rq:job:ab-1', 'description', 'reports.render(7)')
    .rpush('rq:queue:low', 'ab-1')
    .zadd('retry', 1, JSON.stringify({ class: 'Invoice', jid: '5f', args: [HTML] }))
    .exec()
  const page = await openDashboard(mesh.url('n1'), '?stalledMs=0')
  const click = (name: string) => page.getByRole('link', { name, exact: true }).click()
  await sees(page.locator('.problems'), '60 BullMQ jobs ready, and none begun or ended')
  const failed = page.locator('.problems li', {
    hasText: `3 BullMQ jobs failed in the last hour, most often with: ${HTML}`,
  })
  await failed.getByRole('link').click()
  await page.getByRole('row', { name: /^1 send timeout 1 / }).waitFor()
  expect(await page.locator('td.bad').allInnerTexts()).toEqual([HTML, HTML, 'timeout'])
  await go(page, 'Queues')
  await page.getByRole('row', { name: /^bull:mail .* 1 × timeout 60 0 0 0 0 0 3$/ }).waitFor()
  await click(HTML)
  await page.getByRole('row', { name: `failedReason ${HTML}` }).waitFor()
  expect(
    await page
      .getByRole('row', { name: /^stacktrace/ })
      .locator('pre')
      .innerText(),
  ).toContain(`Error: ${HTML}\n    at `)
  await page.getByRole('row', { name: /^finishedOn \d+ \w+ \d{4}/ }).waitFor()

  await go(page, 'Queues')
  await click('60')
  await click('Next →')
  await page.getByRole('row', { name: '59 4', exact: true }).waitFor()

  for (const [name, task] of [
    ['celery', `Celery mail.send('${HTML}')`],
    ['rq:queue:low', 'RQ reports.render(7)'],
  ] as const) {
    await go(page, 'Queues')
    await click(name)
    await page.getByRole('row', { name: task }).getByRole('link').click()
    await page.locator('p', { hasText: task }).waitFor()
  }

  await go(page, 'Redis')
  await click('Next →')
  await page.getByRole('row', { name: /^celery list a queue 1/ }).waitFor()
  await page.getByRole('searchbox', { name: 'Search keys by prefix' }).fill('bull:mail:1')
  await page.getByRole('row', { name: /^bull:mail:1 hash in memory/ }).waitFor()
  await page.getByRole('searchbox', { name: 'Search keys by prefix' }).fill('ret')
  await click('retry')
  await sees(page.locator('.elements'), `Sidekiq Invoice("${HTML}")`)
  expect(await page.locator('main img').count()).toBe(0)
})

it("A failed job has BullMQ's id, and the trace of its last attempt first", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const bullmq = bullmqAt(mesh)
  const queue = bullmq.queue('mail')
  await queue.add('send', {}, { jobId: 'Müller order#7 %20', attempts: 3 })
  await queue.add('send', {}, { jobId: 'limited', attempts: 3, stackTraceLimit: 2 })
  bullmq.worker('mail', ({ attemptsMade }) => Promise.reject(new Error(`try ${attemptsMade + 1}`)))
  await eventually(async () => (await queue.getFailedCount()) === 2)
  const page = await openDashboard(mesh.url('n1'))
  for (const [name, traces] of [
    ['Müller order#7 %20', [3, 2, 1].map((n) => `Attempt ${n}: Error: try ${n}`)],
    ['limited', ['Trace 2 of 2: Error: try 3', 'Trace 1 of 2: Error: try 2']],
  ] as const) {
    await visit(page, 'failed-jobs/bull%3Amail')
    await page.getByRole('link', { name, exact: true }).click()
    const text = await page
      .getByRole('row', { name: /^stacktrace/ })
      .locator('pre')
      .innerText()
    expect(text.match(/^\S.*/gm)).toEqual(traces)
  }
})

it('Of very long stack traces, the newest are shown', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const stacktrace = JSON.stringify([1, 2, 3, 4].map((n) => `Error: try ${n}\n${'  at größe\n'.repeat(4_000)}`))
  await redisAt(mesh).eval(
    "redis.call('HSET', KEYS[1], 'opts', '{}', 'data', '{}', 'timestamp', 1, 'atm', 4, 'stacktrace', ARGV[1])",
    1,
    'bull:mail:1',
    stacktrace,
  )
  const page = await openDashboard(mesh.url('n1'), 'redis/bull%3Amail%3A1')
  const text = await page
    .getByRole('row', { name: /^stacktrace/ })
    .locator('pre')
    .innerText()
  expect(text.match(/^\S.*/gm)).toEqual(['Attempt 4: Error: try 4', 'Attempt 3: Error: try 3'])
})
