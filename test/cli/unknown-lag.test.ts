/** Tests what the CLI and the metrics say about a Kafka group that has not committed in all partitions. */
import { beforeAll, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { runCli } from './run-cli.ts'

let mesh: LoopbackMesh
const run = (command: string) => runCli([...command.split(' '), '-s', mesh.url('n1')])
const linesOf = async (command: string) =>
  (await run(command)).stdout.split('\n').map((line) => line.trim().replace(/ +/g, ' '))

/** Partition 0 has 3 messages. `half` has committed only in partition 1, and `fresh` has a member but no commit. */
beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  const client = await connect(mesh.url('n1'), { logger: false })
  const [orders, raw] = [client.stream('orders'), RawClient.of(client)]
  await orders.declare({ retention: 'forever' })
  for (const body of [1, 2, 3]) await orders.append('new', body)
  await orders.declare({ retention: 'forever', partitions: 2 })
  const offsets = [{ stream: 'orders', partition: 1, offset: 0, metadata: '' }]
  await raw.command({ type: 'commitOffsets', group: 'half', member: '', generation: -1, offsets })
  const subscription = { topics: ['orders'], regex: '', matches: [] }
  const join = { epoch: 0, client: '', host: '', sessionTimeoutMs: 3_600_000, rebalanceTimeoutMs: 3_600_000 }
  await raw.command({ type: 'reconcileGroupMember', group: 'fresh', member: 'm', subscription, ...join })
  await client.close()
  return () => mesh.close()
})

it('lists the lag as a range', async () => {
  expect((await linesOf('group ls')).slice(1, 3)).toEqual(['orders fresh 0..3 - - 0 1', 'orders half 0..3 - - 0 0'])
})

it('shows the partitions without a commit', async () => {
  expect(await linesOf('group lag orders half')).toEqual(expect.arrayContaining(['lag 0..3', '0 - 3 -', '1 0 0 0']))
})

it('seeks from a range', async () => {
  expect((await run('group seek orders half --from first --dry-run')).stdout).toContain('from 0..3 to 3 messages')
})

it('does not claim in a check that no message waits', async () => {
  const stdout = expect.stringContaining('has partitions without a commit | age=U')
  expect(await run('check lag half')).toMatchObject({ code: 0, stdout })
  expect(await run('check lag fresh')).toMatchObject({ code: 3, stdout })
})

it('has a metric for the unknown part, and no lag for a group without any commit', async () => {
  const text = await (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`)).text()
  const series = text.matchAll(/^meshmq_group_(lag|uncommitted)_messages.*consumer_group="(\w+)".* (\d+)$/gm)
  expect([...series].map((match) => match.slice(1).join(' '))).toEqual([
    'lag half 0',
    'uncommitted fresh 3',
    'uncommitted half 3',
  ])
})
