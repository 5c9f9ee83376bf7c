/** Flows in backups, in the CLI and in the metrics. */
import { rmSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

it('a half-finished flow is restored from a backup, shown to operators, and finished', async () => {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const file = path.join(folder, 'backup')
  const former = closeAfterTest(await LoopbackMesh.start({}, 1))
  const before = await former.client('n1')
  for (const name of ['reports', 'pages']) await before.queue(name).declare()
  const { id, ids } = await before.flow({
    queue: 'reports',
    body: 7,
    children: [1, 2].map((body) => ({ queue: 'pages', body })),
  })
  await (await before.queue('pages').receive({ max: 2 }))[0]!.ack({ result: 'one' })
  await runCli(['backup', file, '-s', former.url('n1')])

  const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const url = mesh.url('n1')
  const restored = await runCli(['restore', file, '--id', 'n1', '--cluster', `n1=${url}`, '--data', mesh.dataDir('n1')])
  expect(restored.stdout).toContain('2 messages in 3 queues')
  await mesh.startNode('n1')
  await mesh.ready()
  const printed = async (...args: string[]) => (await runCli([...args, '-s', url])).stdout
  expect(await printed('job', 'status', 'reports', id)).toContain('state: blocked')
  expect(await printed('job', 'flow', 'reports', id)).toBe(
    `${id}  reports  blocked\n  ${ids[1]}  pages  completed\n  ${ids[2]}  pages  waiting\n`,
  )
  expect(await printed('message', 'ls', 'reports', '--state', 'blocked')).toContain(id)
  expect(await printed('queue', 'ls', 'reports')).toMatch(/BLOCKED\nreports.*1\n$/)
  expect(await printed('top', '--once', '--search', 'reports')).toMatch(/BLOCKED\nreports.* 1\n$/)
  expect(await printed('top', '--once', '--sort', 'blocked')).toMatch(/BLOCKED\nreports.* 1\n./)
  const metrics = await fetch(new URL('/metrics', url.replace(/^ws/, 'http')))
  expect(await metrics.text()).toContain('meshmq_queue_messages_blocked{queue="reports"} 1')

  const after = await mesh.client('n1')
  await (await after.queue('pages').receive())[0]!.ack({ result: 'two' })
  expect(await (await after.queue('reports').receive())[0]!.childResults!()).toEqual(['one', 'two'])
})

it('an operator sees why a flow has failed, resumes it, runs its parent anyway, and cancels another', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1')
  const run = (...args: string[]) => runCli([...args, '-s', mesh.url('n1')])
  const [reports, pages] = [client.queue('reports'), client.queue('pages')]
  for (const queue of [reports, pages]) await queue.declare()
  const flow = { queue: reports, body: 7, children: [{ queue: pages, body: 1 }] }
  const { id, ids } = await client.flow(flow)
  const fail = async () => (await pages.receive())[0]!.reject({ error: 'no paper' })
  await fail()
  expect((await run('job', 'flow', 'reports', id)).stdout).toContain('failed (rejected)  attempt 1: no paper')
  expect(await run('job', 'resume', 'reports', id)).toMatchObject({ code: 0, stdout: 'resumed 2 jobs\n' })
  await fail()
  await client.queue('meshmq.dead-letters').remove(ids[1]!)
  expect(await run('job', 'resume', 'reports', id)).toMatchObject({ code: 1, stderr: expect.stringContaining(ids[1]!) })
  await run('dlq', 'redrive', '--id', id, '--on-child-failure', 'continue')
  expect(await reports.status(id)).toMatchObject({ state: 'waiting' })

  const other = await client.flow(flow)
  await pages.receive()
  await run('message', 'rm', 'reports', other.id, '--abort-running')
  expect(await pages.stats({ consistent: true })).toMatchObject({ unsettled: 0 })
})
