/** Broadcasts between the clients of three real nodes. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

it('A broadcast reaches and counts the listeners of all nodes in order, from their start to their end', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const sender = await mesh.client('n1')
  expect(await sender.broadcast('prices.gold', 'too early')).toBe(0)
  const got: unknown[][] = [[], [], [], []]
  const patterns = ['prices.gold', 'prices.*', '#', 'other.#']
  const listeners = await Promise.all(
    patterns.map(async (pattern, i) =>
      (await mesh.client(mesh.ids[i % 3]!)).listen(pattern, ({ body }) => got[i]!.push(body)),
    ),
  )
  expect(await Promise.all(upTo(500).map((n) => sender.broadcast('prices.gold', n)))).toEqual(upTo(500).map(() => 3))
  await eventually(() => got.flat().length === 1500)
  expect(got).toEqual([upTo(500), upTo(500), upTo(500), []])
  await listeners[1]!.close()
  expect(await sender.broadcast('prices.gold', 'late')).toBe(2)
  await expect(sender.broadcast('prices.*', 1)).rejects.toMatchObject({ code: 'Validation' })
})

it.each(['drain', 'close'] as const)('`%s` waits for the broadcasts that nobody has awaited', async (method) => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const [sender, client] = [await mesh.client('n1'), await mesh.client('n1')]
  await client.listen('news', () => {})
  const outcomes: unknown[] = []
  const push = (outcome: unknown) => outcomes.push(outcome)
  for (const _ of upTo(100)) sender.broadcast('news', new Uint8Array(100_000)).then(push, push)
  await sender[method]({ timeoutMs: 3_600_000 })
  await new Promise(setImmediate)
  expect(outcomes).toEqual(upTo(100).map(() => 1))
})

it('A slow listener holds nobody up, and is told how many messages it has missed', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const [sender, client] = [await mesh.client('n1'), await mesh.client('n1')]
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  const counts = { slow: 0, missed: 0, fast: 0 }
  await client.listen('news', () => released.then(() => counts.slow++), {
    onMissed: (count) => (counts.missed += count!),
  })
  await client.listen('news', () => counts.fast++)
  for (const n of upTo(30)) {
    await sender.broadcast('news', new Uint8Array(1_000_000))
    await eventually(() => counts.fast > n)
  }
  release()
  await eventually(() => counts.slow + counts.missed === 30)
  expect(counts.missed).toBeGreaterThan(0)
})

it('A listener goes on at another node when its own stops, and is told of the gap', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf(undefined, { logger: false })
  const events: unknown[] = []
  await client.listen('news', ({ body }) => events.push(body), { onMissed: (count) => events.push(['missed', count]) })
  for (const id of mesh.ids) {
    await mesh.stopNode(id)
    await mesh.startNode(id)
    await mesh.ready()
  }
  const sender = await mesh.client('n1')
  await eventually(async () => (await sender.broadcast('news', 'again')) === 1)
  await eventually(() => events.includes('again'))
  expect(events[0]).toEqual(['missed', undefined])
})

it('Permissions apply to broadcasts and listeners, also when they are withdrawn', async () => {
  const [token, password] = ['node-token-0123456789', 'a long password']
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const root = await mesh.client('n1', { token })
  await root.admin.setUser('ann', { password, rights: { subscribe: ['news.#'] } })
  const ann = await mesh.client('n1', { user: 'ann', password })
  await expect(ann.broadcast('news.a', 1)).rejects.toMatchObject({ code: 'Forbidden' })
  await expect(ann.listen('#', () => {})).rejects.toMatchObject({ code: 'Forbidden' })
  await ann.listen('news.*', () => {})
  expect(await root.broadcast('news.a', 1)).toBe(1)
  await root.admin.setUser('ann', { rights: { subscribe: ['news.b'] } })
  expect(await root.broadcast('news.a', 1)).toBe(0)
})

it("A synchronous handler gets a frame's messages without copies, also after it has thrown", async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const [sender, client] = [await mesh.client('n1'), await mesh.clientOf(undefined, { logger: false })]
  const got: Uint8Array[] = []
  await client.listen<Uint8Array>('news', ({ body }) => {
    if (got.push(body) === 1) throw new Error('the first fails')
  })
  await Promise.all(upTo(3).map((n) => sender.broadcast('news', new Uint8Array(100).fill(n))))
  await eventually(() => got.length === 3)
  expect(got.map(([n]) => n)).toEqual([0, 1, 2])
  expect(new Set(got.map(({ buffer }) => buffer)).size).toBe(1)
})
