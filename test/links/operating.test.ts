/** The commands, permissions, errors and metrics of links. */
import { expect, it, onTestFinished } from 'vitest'
import type { LinkOptions } from '../../client/index.ts'
import { LINKS_STORE, linkStatsOf } from '../../wire/model/links/link.ts'
import { CliProcess, runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { append, PATIENTLY, run, startCluster, stopped, untilBodies, untilLink } from './scene.ts'

it('meshmq link runs, lists, skips, resets and removes, with a login for each cluster', async () => {
  const startSecured = async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['master'] }, 1))
    const client = await mesh.client('n1', { token: 'master' })
    await client.stream('s').declare({ retention: 'forever' })
    return { mesh, client }
  }
  const [a, b] = await Promise.all([startSecured(), startSecured()])
  const [reader, writer, watcher] = ['reader'.repeat(6), 'writer'.repeat(6), 'watcher'.repeat(6)]
  await a.client.admin.setUser('link', { tokens: { main: reader }, rights: { read: ['s'] } })
  await b.client.admin.setUser('link', {
    tokens: { main: writer },
    rights: { queues: ['s', LINKS_STORE], publish: ['t'] },
  })
  await b.client.admin.setUser('watcher', { tokens: { main: watcher }, rights: { observe: true } })
  const environment = { MESHMQ_SERVERS: b.mesh.url('n1'), MESHMQ_TOKEN: writer, MESHMQ_FROM_TOKEN: reader }
  const link = (line: string) => runCli(`link ${line}`.split(' '), { environment })
  const from = `--from ${a.mesh.url('n1')}`
  const runLine = `link run l ${from} --stream s`.split(' ')
  // The source would accept this token, if it were sent there.
  expect(
    await runCli(runLine, { environment: { MESHMQ_SERVERS: b.mesh.url('n1'), MESHMQ_TOKEN: 'master' } }),
  ).toMatchObject({ code: 1, stderr: expect.stringContaining('at the source') })
  expect(await link('run l --stream s')).toMatchObject({ code: 2, stderr: expect.stringContaining('--from') })

  await a.client.stream('s').append('forbidden', 0)
  await append(a, 1)
  const runner = new CliProcess(runLine, environment)
  await untilLink(b, stopped('refused', 'Forbidden'))
  expect(await link(`ls --token ${watcher}`)).toMatchObject({
    stdout: expect.stringMatching(/^l +s +s +stopped +2 /m),
    stderr: expect.stringContaining('l: offset 0 of partition 0 is refused'),
  })
  expect((await link(`skip l --token ${watcher}`)).code).toBe(1)
  await link('skip l')
  await untilBodies(b, [1])
  await link(`reset l ${from} --start 1`)
  await untilBodies(b, [1, 1])
  expect(JSON.parse((await link('ls --json')).stdout)).toMatchObject([{ state: 'running', copied: 2, skipped: 1 }])
  await link('rm l')
  await expect.poll(() => runner.child.exitCode, { timeout: 60_000 }).toBe(0)
}, 180_000)

it('meshmq link run waits for clusters that are down at its start', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  const from = closeAfterTest(await TcpProxy.to(a.mesh.url('n1')))
  const to = closeAfterTest(await TcpProxy.to(b.mesh.url('n1')))
  for (const proxy of [to, from]) proxy.break()
  await append(a, 1)
  const runner = new CliProcess(['link', 'run', 'l', '--from', from.url, '--stream', 's', '-s', to.url])
  onTestFinished(() => void runner.child.kill('SIGKILL'))
  for (const proxy of [to, from]) {
    await expect.poll(() => runner.stderr, PATIENTLY).toMatch(new RegExp(`${proxy.url}.*trying again`))
    proxy.restore()
  }
  await untilBodies(b, [1])
}, 180_000)

it('A runner rejects a link that cannot work or would double messages, and creates nothing', async () => {
  const [a, b] = await Promise.all([startCluster({ bind: 't' }), startCluster()])
  await a.client.store('values').declare()
  await a.client.stream('other').declare({ retention: 'forever' })
  run(a, b)
  await untilLink(b, { state: 'running' })
  const cases: [Partial<LinkOptions>, string][] = [
    [{ stream: 'none' }, "at the source: there is no stream 'none'"],
    [{ into: 'none' }, "at the destination: there is no stream 'none'"],
    [{ stream: 'values', into: 's' }, 'is a store'],
    [{}, "the link 'l' copies this stream"],
    [{ name: 'l', stream: 'other' }, "copies 's' into 's'"],
    [{ from: b.client }, 'its own copies'],
    [{ to: a.client, into: 'other' }, 'its own copies'],
    [{ start: 'middle' as never }, 'start must be'],
    [{ from: 'address' as never }, 'from must be a client'],
  ]
  for (const [options, text] of cases) await expect(run(a, b, { name: 'm', ...options }).ended).rejects.toThrow(text)
  expect(await b.client.admin.links()).toHaveLength(1)
})

it('The metrics show a link that waits for a full queue, and ignore other values in the store', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await b.client.queue('q').declare({ maxLength: 1, overflow: 'reject' })
  await b.client.queue('q').bind('t')
  await append(a, 1, 2, 3)
  const runner = run(a, b)
  await untilLink(b, stopped('refused', 'QueueFull'))
  await b.client.store(LINKS_STORE).set('junk', { version: 1, lag: -1 })
  const text = await (await get(b.mesh.url('n1'), '/metrics')).text()
  const series = [...text.matchAll(/^meshmq_link_(\w+){link="l",stream="s"} (.+)$/gm)]
  const values = Object.fromEntries(series.map(([, name, value]) => [name, Number(value)]))
  expect(values).toMatchObject({ running: 0, lag_messages: 2, copied_total: 1, skipped_total: 0 })
  expect(values.lag_seconds).toBeGreaterThan(0)
  expect(text).not.toContain('junk')
  expect(text).toMatch(/^meshmq_event_loop_utilization_ratio{role="leader"} (0\.\d+|1)$/m)

  await b.client.queue('q').delete()
  await untilBodies(b, [1, 2, 3])
  await a.client.close()
  await expect(runner.ended).rejects.toMatchObject({ code: 'Closed' })
  const { value } = (await b.client.store(LINKS_STORE).get('l'))!
  expect(linkStatsOf('l', value, 0, 29_000)).toMatchObject({ state: 'running', lagMs: 0 })
  expect(linkStatsOf('l', value, 0, 31_000)).toMatchObject({ state: 'stalled', lagMs: 31_000 })
})
