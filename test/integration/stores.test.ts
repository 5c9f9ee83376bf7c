/** Stores and keys on real nodes: lost nodes, restarts, compaction, permissions and definitions. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { addTokenUser } from '../support/token-user.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024
const small = { segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: MIB, entryCacheBytes: MIB }
const quiet = { logger: false } as const
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

it('Increments from three clients each count once, and a watcher sees the last, while every node stops in turn', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const stores = await Promise.all(upTo(3).map(async () => (await mesh.clientOf(undefined, quiet)).store<number>('s')))
  await stores[0]!.declare()
  const sums: number[] = []
  let isCounting = true
  const counting = stores.map(async (store) => {
    while (isCounting) sums.push(await store.increment('n'))
  })
  const watcher = stores[0]!.watch('n')
  await watcher.next()
  for (const id of mesh.ids) {
    const before = sums.length
    await eventually(() => sums.length > before + 10)
    await mesh.stopNode(id)
    await mesh.startNode(id)
    await mesh.ready()
  }
  isCounting = false
  await Promise.all(counting)
  expect(sums.toSorted((a, b) => a - b)).toEqual(upTo(sums.length).map((n) => n + 1))
  for await (const { value } of watcher) if (value === sums.length) break
  await mesh.agreedState()
})

it('Values and keys outlast compaction, the install of a checkpoint and a restart of all nodes', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(small))
  const absent = mesh.ids[2]!
  await mesh.stopNode(absent)
  const client = await mesh.clientOf(mesh.runningUrls, quiet)
  const [store, log] = [client.store('s'), client.stream('log')]
  await Promise.all([
    store.declare({ maxBytes: MIB }),
    log.declare({ retention: 'forever', keys: true, segmentBytes: 16_384 }),
  ])
  for (const n of upTo(60)) {
    const appending = log.append('a', `${n}`.padEnd(500), { key: `k${n % 2}` })
    await Promise.all([store.set('hot', `${n}`.padEnd(200_000)), store.set(`cold${n}`, n), appending])
  }
  await store.delete('cold0')
  await mesh.startNode(absent)
  await mesh.ready()
  await mesh.agreedState()
  await mesh.restart()
  for (const id of mesh.ids) {
    const local = await mesh.client(id, quiet)
    const values = await Promise.all(upTo(60).map(async (n) => (await local.store('s').get(`cold${n}`))?.value))
    expect(values).toEqual([undefined, ...upTo(60).slice(1)])
    expect(Number((await local.store('s').get('hot'))?.value)).toBe(59)
    const history: number[] = []
    for await (const { body } of local.stream('log').read({ key: 'k1', follow: false })) history.push(Number(body))
    expect(history).toEqual(upTo(30).map((n) => 2 * n + 1))
    await expect(local.stream('log').append('a', 0, { key: 'k0', expectedOffset: null })).rejects.toMatchObject({
      offset: 58,
    })
  }
})

it('A store takes the permission for its name, and no other', async () => {
  const token = 'a-token-that-nobody-guesses-in-time'
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const admin = await mesh.client('n1', { token })
  const login = await addTokenUser(admin, 'app', { rights: { queues: ['own'] } })
  await admin.store('other').declare()
  const client = await mesh.client('n1', { ...login, ...quiet })
  const [own, other] = [client.store('own'), client.store('other')]
  await own.declare()
  expect(await own.increment('n')).toBe(1)
  const calls = [other.get('a'), other.set('a', 1), other.delete('a'), other.keys(), other.watch().next(), own.drop()]
  for (const outcome of await Promise.allSettled(calls))
    expect(outcome).toMatchObject({ reason: { code: 'Forbidden' } })
})

it('Definitions carry stores, keys, segment sizes and groups to another cluster', async () => {
  const start = async () => await closeAfterTest(await LoopbackMesh.start({}, 1)).client('n1')
  const [from, to] = [await start(), await start()]
  await from.store('s').declare({ maxKeys: 5, maxBytes: 500 })
  await from.stream('log').declare({ retention: { count: 9 }, keys: true, segmentBytes: 20_000 })
  await from.stream('log').group('g').declare({ match: 'a.*', maxAttempts: 2 })
  const definitions = await from.admin.exportDefinitions()
  for (const _ of upTo(2)) await to.admin.importDefinitions(definitions)
  expect(await to.admin.exportDefinitions()).toEqual(definitions)
  expect(await to.store('s').stats()).toMatchObject({ maxKeys: 5, maxBytes: 500 })
  expect(await to.stream('log').stats()).toMatchObject({ maxKeys: 100_000, segmentBytes: 20_000 })
  await to.stream('log').append('a.b', 1)
  expect(await to.stream('log').group('g').receive({ waitMs: 10_000 })).toMatchObject([{ body: 1 }])
})
