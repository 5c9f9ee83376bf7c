/** Tests the flag `--error` of `meshmq dlq`. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

async function start() {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  return { client: await mesh.client('n1'), dlq: (...args: string[]) => runCli(['dlq', ...args, '-s', mesh.url('n1')]) }
}

it('shows, redrives and deletes only the dead letters with an error', async () => {
  const { client, dlq } = await start()
  const jobs = client.queue<number>('jobs')
  const numbers = Array.from({ length: 300 }, (_, n) => n)
  const errorOf = (n: number) =>
    n % 5 < 2 ? new RangeError(`${n} is too large`) : n % 5 === 2 ? 'no answer' : undefined
  await jobs.declare()
  await jobs.sendBatch(numbers.map((body) => ({ body })))
  for (let left = numbers.length; left > 0;) {
    const messages = await jobs.receive({ max: 100 })
    await Promise.all(messages.map((message) => message.reject({ error: errorOf(message.body) })))
    left -= messages.length
  }
  const shown = await dlq('show', '--error', 'RangeError: 29', '--json', '--max', '3')
  expect(
    shown.stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).body),
  ).toEqual([290, 291, 295])
  for (const flags of [
    ['--error', ''],
    ['--error', 'a', '--rate', '1'],
  ])
    expect((await dlq('redrive', '--yes', ...flags)).code).toBe(2)
  expect((await dlq('ls', '--by-error')).stdout).toMatch(
    /^MESSAGES +ERROR\n120 +RangeError: # is too large\n120 +\(rejected, without an error\)\n60 +no answer\n$/,
  )
  const row = 'RangeError: # is too large'
  expect(JSON.parse((await dlq('ls', '--error', row, '--json')).stdout)).toEqual([{ error: row, messages: 120 }])
  expect((await dlq('purge', '--error', row)).stderr).toContain(`meshmq: 120 with ${row}\n`)
  expect((await dlq('ls', '--origin', 'other')).stdout).toBe('no dead letters\n')
  expect((await dlq('redrive', '--error', 'rangeerror', '--yes')).stdout).toBe('moved 120 messages\n')
  expect((await jobs.peek({ max: 4 })).map(({ body }) => body)).toEqual([0, 1, 5, 6])
  expect((await dlq('purge', '--error', 'no answer', '--yes')).stdout).toBe('deleted 60 dead letters\n')
  expect((await dlq('purge', '--error', 'undefined', '--yes')).stdout).toBe('deleted 0 dead letters\n')
  expect(await client.deadLetterCounts()).toMatchObject([{ queue: 'jobs', messages: 120 }])
})

it('resumes a flow whose parents and children match', async () => {
  const { client, dlq } = await start()
  for (const name of ['a', 'b', 'c']) await client.queue(name).declare()
  const { id } = await client.flow({
    queue: 'a',
    body: 1,
    children: [{ queue: 'b', body: 1, children: [{ queue: 'c', body: 1 }] }],
  })
  await (await client.queue('c').receive())[0]!.reject({ error: 'the payment failed' })
  expect(await dlq('purge', '--error', 'ChildFailed', '--yes')).toMatchObject({
    stdout: 'deleted 0 dead letters\n',
    stderr: expect.stringContaining('2 dead letters were not deleted: other jobs of their flows'),
  })
  expect((await dlq('redrive', '--error', 'failed', '--yes')).stdout).toBe('moved 3 messages\n')
  expect(await client.queue('a').status(id)).toMatchObject({ state: 'blocked' })
  expect(await client.deadLetterCounts()).toEqual([])
})
