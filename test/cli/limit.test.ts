/** Tests `meshmq limit`, and the metrics of limits. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

it('meshmq limit sets, lists and resets limits, and the metrics show them', async () => {
  const cluster = closeAfterTest(await LoopbackMesh.start({}, 1))
  const run = (line: string) => runCli(line.split(' '), { environment: { MESHMQ_SERVERS: cluster.url('n1') } })
  const client = await cluster.client('n1')
  const declare = (name: string) => client.stream(name).declare({ retention: 'forever', partitions: 4 })
  for (const setting of ['partitions 5', 'redisBytes 1.5GiB', 'transactionMs 2h']) {
    expect(await run(`limit set ${setting}`)).toEqual({ code: 0, stdout: '', stderr: '' })
  }
  await declare('a')
  await expect(declare('b')).rejects.toThrow(
    "more than 5 partitions; an operator can raise this limit with 'meshmq limit set partitions'",
  )

  const { stdout } = await run('limit ls')
  expect(stdout).toMatch(/^partitions +4 +5 +80% +50000 +[\d.]+KiB$/m)
  expect(stdout).toMatch(/^redisBytes +0 +1.5GiB +0% +16GiB +-$/m)
  expect(stdout).toMatch(/^transactionMs +0 +2h /m)
  const metrics = await (await fetch(`${cluster.url('n1').replace('ws', 'http')}/metrics`)).text()
  expect(metrics).toContain('meshmq_limit{limit="partitions"} 5\n')
  expect(metrics).toContain('meshmq_limit_used{limit="partitions"} 4\n')

  expect(await run('limit set partitions 50001')).toMatchObject({ code: 2, stderr: expect.stringContaining('50000') })
  expect(await run('limit set topics 1')).toMatchObject({ code: 2, stderr: expect.stringContaining('partitions') })
  await run('limit reset partitions')
  await declare('b')
})

it('Definitions carry the limits to another cluster, also one that is below the use', async () => {
  const [from, to] = await Promise.all(
    [0, 1].map(async () => closeAfterTest(await LoopbackMesh.start({}, 1)).client('n1')),
  )
  await from!.admin.setLimit('storeKeys', 3_000_000)
  await from!.store('s').declare({ maxKeys: 2_500_000 })
  await from!.stream('t').declare({ retention: 'forever', partitions: 3 })
  await from!.admin.setLimit('partitions', 2)
  const definitions = await from!.admin.exportDefinitions()
  expect(definitions.limits).toEqual({ partitions: 2, storeKeys: 3_000_000 })
  // The second import begins with a dry run in a cluster that exceeds its limit.
  for (const _ of [0, 1]) await to!.admin.importDefinitions(definitions)
  expect(await to!.admin.exportDefinitions()).toEqual(definitions)
  const more = to!.admin.importDefinitions({ streams: [{ stream: 'u', retention: 'forever' }] })
  await expect(more).rejects.toThrow(/^nothing was imported.*limit set partitions/)
})
