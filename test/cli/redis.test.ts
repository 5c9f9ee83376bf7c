/** Tests `meshmq redis`, and the metrics of Redis's keys and scripts. */
import { expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { redisAt, useCluster } from '../adapters/redis/cluster.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

const tokenOf = (user: string) => `the-long-token-of-${user}`
const mesh = useCluster(1, { tokens: [tokenOf('root')] })

const run = (line: string, user = 'root') =>
  runCli(line.split(' '), { environment: { MESHMQ_SERVERS: mesh().url('n1'), MESHMQ_TOKEN: tokenOf(user) } })
const openAdmin = async () =>
  closeAfterTest(await connect(mesh().url('n1'), { token: tokenOf('root'), logger: false })).admin

it('Operators see the keys and scripts of all users, and a user only its own', async () => {
  const admin = await openAdmin()
  const login = async (user: string, db: number) => {
    await admin.setUser(user, { tokens: { main: tokenOf(user) }, rights: { queues: ['#'], publish: ['#'] } })
    return redisAt(mesh(), 'n1', { username: user, password: tokenOf(user), db })
  }
  const [shop, mail] = [await login('shop', 0), await login('mail', 3)]
  await shop.multi().set('a', '123').sadd('b', 'x').exec()
  await mail.set('large', Buffer.alloc(2048))
  await mail.eval('return 1', 0)
  const sha = (await shop.script('LOAD', 'for i = 1, 1e6 do end')) as string
  await shop.pipeline().evalsha(sha, 0).evalsha(sha, 0).exec()

  const usage = await admin.redisUsage()
  const memoryBytes = (await admin.limits()).find(({ name }) => name === 'redisMemory')!.used
  expect(usage).toMatchObject({
    databases: [
      { database: 0, keys: 2, bytes: 6, memoryBytes },
      { database: 3, keys: 1, memoryBytes: 0 },
    ],
    users: [
      { user: 'shop', keys: 2, memoryBytes },
      { user: 'mail', keys: 1 },
    ],
    scripts: [{ sha, user: 'shop', calls: 2 }, { user: 'mail' }],
  })
  const { stdout } = await run('redis usage')
  for (const row of ['3 +1 ', 'shop +2 ', `${sha} +shop +2 `]) expect(stdout).toMatch(new RegExp(`^${row}`, 'm'))
  expect(JSON.parse((await run('redis usage --json', 'mail')).stdout)).toEqual({
    ...usage,
    databases: [],
    users: [usage.users[1]],
    scripts: [usage.scripts[1]],
  })
  const headers = { authorization: `Bearer ${tokenOf('root')}` }
  const metrics = await (await fetch(`${mesh().url('n1').replace('ws', 'http')}/metrics`, { headers })).text()
  expect(metrics).toContain('meshmq_redis_keys{database="3"} 1\n')
  expect(metrics).toContain(`meshmq_redis_user_memory_bytes{user="shop"} ${memoryBytes}\n`)
  expect(metrics).toContain(`meshmq_redis_script_calls_total{sha="${sha}",user="shop"} 2\n`)
})

it('A list with a resident prefix is no queue, and definitions carry the prefixes', async () => {
  const [admin, redis] = [await openAdmin(), redisAt(mesh(), 'n1', { password: tokenOf('root') })]
  expect(await run('redis set-prefixes')).toMatchObject({ code: 2 })
  await expect(admin.setResidentPrefixes([''])).rejects.toMatchObject({ code: 'Validation' })
  expect(await run('redis set-prefixes results:')).toMatchObject({ code: 0 })
  for (const list of ['results:1', 'jobs:1']) await redis.lpush(list, 'a')
  const { queues, residentPrefixes } = await admin.exportDefinitions()
  expect(queues!.map(({ queue }) => queue).filter((name) => name.endsWith(':1'))).toEqual(['jobs:1'])
  await run('redis set-prefixes --reset')
  expect((await run('redis usage')).stdout).toContain('in-memory prefixes: rq:results:\n')
  await admin.importDefinitions({ residentPrefixes: residentPrefixes! })
  expect((await admin.redisUsage()).residentPrefixes).toEqual(['results:'])
})
