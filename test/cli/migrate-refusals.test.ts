/** What `meshmq migrate` must find out before it deletes a key, or says that both sides are equal. */
import { beforeEach, expect, it } from 'vitest'
import { REDIS_PORT, redisAt, useCluster } from '../adapters/redis/cluster.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { expectRefusal, migrate, numbered, send, urlOf } from './migration.ts'

const [ROOT, TOKEN] = ['a'.repeat(32), 'b'.repeat(32)]
const other = useCluster()

beforeEach(async () => void (await redisAt(other()).flushall()))

/** A cluster with logins: a client that may do all, and the URL of a user whose permissions `allow` sets. */
async function withUser() {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: [ROOT] }, 1))
  const client = closeAfterTest(await mesh.client('n1', { token: ROOT }))
  const root = redisAt(mesh, 'n1', { password: ROOT })
  const allow = (rights: object, denied = {}) =>
    client.admin.setUser('ann', { tokens: { main: TOKEN }, rights, denied })
  return { client, root, allow, url: urlOf(root).replace('//', `//ann:${TOKEN}@`) }
}

it('never says "equal" while the source hides keys from its user', async () => {
  const [{ root, allow, url }, to] = [await withUser(), redisAt(other())]
  await allow({ read: ['mail.#'] })
  await send(root, 'RPUSH mail.out a')
  expect((await migrate(url, to)).stdout).toContain('both sides are equal')
  await send(root, 'RPUSH video.out a', 'SELECT 3', 'SET views 1')
  for (const flags of [[], ['--match', '*'], ['--match', '*.out'], ['--match', '[vm]*']]) {
    const { code, stdout, stderr } = await migrate(url, to, '--verify', ...flags)
    expect([code, stderr], flags.join()).toEqual([1, expect.stringContaining('2 more keys than its user can list')])
    expect(stdout).not.toContain('equal')
  }
  await expectRefusal(to, /2 more keys/, url, to)
  await expectRefusal(to, /2 more keys/, url, to, '--match', '*')
  for (const flag of ['--verify', '--replace']) {
    const { code, stdout } = await migrate(`${url}/0`, to, flag, '--match', 'mail.*')
    expect([code, stdout]).toEqual([0, expect.stringContaining("verified 1 key: the source's user cannot see 1 other")])
    expect(stdout).not.toContain('equal')
  }
})

it('never says "equal" while the destination hides keys from its user', async () => {
  const [from, { root, allow, url }] = [redisAt(other()), await withUser()]
  const own = ['mail.#', 'meshmq:migration:*']
  await allow({ read: own, write: own })
  await from.set('mail.out', 1)
  expect((await migrate(from, url)).stdout).toContain('both sides are equal')
  await root.set('video.out', 1)
  const error = /the destination has 1 more key than its user can list/
  for (const flags of [[], ['--match', '*.out']])
    expect(await migrate(from, url, '--verify', ...flags)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(error),
    })
  await expectRefusal(root, error, from, url)
  for (const flag of ['--verify', '--replace']) {
    const { code, stdout } = await migrate(from, url, flag, '--match', 'mail.*')
    expect([code, stdout]).toEqual([0, expect.stringContaining("1 key: the destination's user cannot see 1 other")])
    expect(stdout).not.toContain('equal')
  }
})

it('does not delete a key that the source denies to its user, although the pattern looks allowed', async () => {
  const [{ root, allow, url }, to] = [await withUser(), redisAt(other())]
  await allow({ read: ['#'] }, { read: ['mail.private'] })
  for (const side of [root, to]) await send(side, 'SET mail.out 1', 'SET mail.private 1')
  await expectRefusal(to, /the source .* "mail.private": NOPERM/, url, to, '--match', 'mail.*')
  expect((await migrate(url, to, '--verify')).stderr).toContain('1 more key')
})

it("finds each permission that the destination's user lacks", async () => {
  const [from, { root, allow, url }] = [redisAt(other()), await withUser()]
  await send(from, 'SET new.value 1', 'XADD new.log 1-1 a 1')
  await send(root, 'SET old.value 1', 'RPUSH old.list a')
  const rights = { read: ['#'], write: ['#'], configure: ['#'] }
  const nothing = { read: [], write: [], configure: [] }
  for (const [permission, key] of [
    ['write', 'meshmq:migration:*'],
    ['write', 'new.value'],
    ['read', 'new.value'],
    ['configure', 'new.log'],
    ['write', 'old.value'],
    ['configure', 'old.list'],
  ] as const) {
    await allow(rights, { ...nothing, [permission]: [key] })
    await expectRefusal(root, new RegExp(`"${key}.*NOPERM`), from, url)
  }
  await allow(rights, nothing)
  expect(await migrate(from, url, '--replace')).toMatchObject({ code: 0 })
})

it.for(['RPUSH taken a', 'XADD taken 1-1 a 1'])(
  'finds an object that is no key, but has the name for %s',
  async (write) => {
    const [from, { client, root }] = [redisAt(other()), await withUser()]
    await client.stream('taken').declare({ partitions: 2, retention: 'forever' })
    await send(from, write)
    await root.set('old', 1)
    await expectRefusal(root, /"taken": WRONGTYPE/, from, urlOf(root).replace('//', `//:${ROOT}@`))
  },
)

it('does not count on the room of the queues that --replace keeps', async () => {
  const [from, { client, root }] = [redisAt(other()), await withUser()]
  for (const name of numbered(3, 'declared')) {
    await client.queue(name).declare()
    await client.queue(name).send('a')
  }
  await root.set('old', 1)
  const { used } = (await client.admin.limits()).find(({ name }) => name === 'queues')!
  await client.admin.setLimit('queues', used + 1)
  await send(from, 'RPUSH a 1', 'RPUSH b 1')
  await expectRefusal(root, /the limit queues is/, from, urlOf(root).replace('//', `//:${ROOT}@`))
})
