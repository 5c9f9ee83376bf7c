/** A user who may read only its own keys follows them, from a saved position too, and costs an idle node little. */
import { expect, it, onTestFinished, vi } from 'vitest'
import type { StreamReader, UserChanges } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { Followers } from '../../node/gateway/reads/followers.ts'
import { StreamReads } from '../../node/gateway/reads/stream-reads.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

const RETENTION_MS = 120_000

async function start(more: UserChanges = {}) {
  const mesh = closeAfterTest(await TestMesh.start())
  const root = await mesh.connect({ logger: false })
  await root.stream('notices').declare({ bind: ['inbox.#'], keys: true, retention: { ageMs: RETENTION_MS } })
  const rights = { read: ['#key:notices/{{user}}.#', '#key:carts/{{user}}'] }
  await root.admin.setUser('ann', { rights, ...more })
  const tell = (key: string, body: unknown = key) => root.publish('inbox.news', body, { key })
  return { mesh, root, tell, ann: await mesh.connect({ user: 'ann', logger: false }) }
}

function follow(reader: StreamReader) {
  const seen = { bodies: [] as unknown[], position: '', error: undefined as unknown }
  const loop = async () => {
    for await (const { body, position } of reader) Object.assign(seen, { position }).bodies.push(body)
  }
  loop().catch((error: unknown) => Object.assign(seen, { error }))
  return seen
}

it("A quiet reader's position stays ahead of the retention, unlike that of its last message", async () => {
  const { mesh, tell, ann } = await start()
  await tell('ann', 1)
  const reader = ann.stream('notices').read({ key: 'ann' })
  const seen = follow(reader)
  for (let round = 0; round < 4; round++) {
    await tell('bob')
    await mesh.advance(RETENTION_MS)
  }
  const position = await reader.position()
  await reader.return?.()
  await tell('ann', 2)
  const after = (after: string) =>
    Array.fromAsync(ann.stream('notices').read({ key: 'ann', from: { after }, follow: false }))
  expect(seen).toMatchObject({ bodies: [1], error: undefined })
  expect(await after(position)).toMatchObject([{ body: 2 }])
  await expect(after(seen.position)).rejects.toMatchObject({ code: 'OffsetGone' })
})

it('An idle reader of one key soon polls only every 57.5 s, and gets a message at once', async () => {
  const { mesh, tell, ann } = await start()
  const polls = vi.spyOn(StreamReads.prototype, 'whenReadable')
  onTestFinished(() => polls.mockRestore())
  const seen = follow(ann.stream('notices').read({ key: 'ann' }))
  await mesh.advance(120_000)
  expect(polls.mock.calls.map(([, { waitMs }]) => waitMs)).toEqual([2_500, 27_500, 57_500, 57_500])
  await tell('ann')
  await mesh.advance(1)
  expect(seen.bodies).toEqual(['ann'])
})

it('Writes of other keys do not end the poll of a reader that is behind them', async () => {
  const { mesh, tell, ann } = await start()
  const raw = RawClient.of(ann)
  await tell('ann', 1)
  await tell('bob')
  const { identity } = await raw.query('stream', { name: 'notices', key: 'ann' })
  const poll = (offset: number) =>
    raw.query('readStream', { name: 'notices', cursor: { identity, offsets: [offset], key: 'ann', waitMs: 2_000 } })
  expect((await poll(0)).ranges[0]).toEqual([0, 0, 1])
  const [quiet, woken] = [poll(1), vi.fn()]
  void quiet.then(woken)
  await tell('bob')
  await mesh.advance(1_000)
  expect(woken).not.toHaveBeenCalled()
  await tell('ann', 2)
  expect((await quiet).ranges[0]).toEqual([0, 3, 1])
})

it("A new reader's position passes the other keys at once, since its page may be left soon", async () => {
  const { mesh, root, tell, ann } = await start()
  await tell('bob')
  const reader = ann.stream('notices').read({ key: 'ann' })
  follow(reader)
  await mesh.settled()
  const { position } = (await root.stream('notices').read().next()).value!
  expect(await reader.position()).toBe(position)
})

it('A node ends the polls of a client that has left', async () => {
  const { mesh, ann } = await start()
  const polls = vi.spyOn(Followers.prototype, 'begin')
  onTestFinished(() => polls.mockRestore())
  follow(ann.stream('notices').read({ key: 'ann' }))
  await mesh.advance(3_000)
  const [followers, [stream]] = [polls.mock.contexts[0] as Followers, polls.mock.calls[0]!]
  await ann.close()
  await mesh.advance(11_000)
  expect(followers.has(stream)).toBe(false)
})

it('A waiting reader gets nothing more when its permission is lost', async () => {
  const { mesh, root, tell, ann } = await start()
  const seen = follow(ann.stream('notices').read({ key: 'ann' }))
  await mesh.advance(3_000)
  await root.admin.setUser('ann', { denied: { read: ['notices'] } })
  await tell('ann')
  await mesh.advance(1)
  expect(seen).toMatchObject({ bodies: [], error: { code: 'Forbidden' } })
})

it('A reader of one key learns nothing of the stream but its offsets', async () => {
  const { tell, ann } = await start()
  await tell('bob')
  expect(await RawClient.of(ann).query('stream', { name: 'notices', key: 'ann', terms: 1 })).toEqual({
    stream: 'notices',
    identity: expect.any(String),
    partitions: [{ first: 0, next: 1, stable: 1, readableEnd: 1, confirmedEnd: 1, bytes: 0 }],
    ...{ retention: {}, segmentBytes: 0, bindings: [], delayed: 0, maxKeys: 0 },
  })
  await expect(ann.admin.streams()).rejects.toMatchObject({ code: 'Forbidden' })
  await expect(ann.store('notices').watch('ann').next()).rejects.toThrow('is not a store')
  await expect(ann.store('carts').get('bob')).rejects.toThrow("lacks the right 'read' for the key 'bob' of 'carts'")
})

it('The keys of a stream that copies a denied stream are closed', async () => {
  const { root, ann } = await start({ denied: { read: ['inbox.payroll', '#key:notices/ann.secret'] } })
  const read = () => Array.fromAsync(ann.stream('notices').read({ key: 'ann', follow: false }))
  expect(await read()).toEqual([])
  await root.stream('inbox.payroll').declare({ retention: 'forever' })
  await expect(read()).rejects.toThrow("whose binding 'inbox.#' matches a denied stream")
})

it('A denied key closes what reads the whole stream', async () => {
  const { root, ann } = await start({ rights: { read: ['#'] }, denied: { read: ['#key:notices/bob'] } })
  await root.stream('notices').group('all').declare()
  const read = (key?: string) => Array.fromAsync(ann.stream('notices').read({ key, follow: false }))
  expect(await read('ann')).toEqual([])
  for (const call of [() => read('bob'), read, () => ann.queue('notices.all').peek()])
    await expect(call()).rejects.toMatchObject({ code: 'Forbidden' })
})

it('Definitions keep patterns for keys, and refuse them elsewhere', async () => {
  const { root } = await start({ denied: { read: ['#key:notices/ann.secret'] } })
  const users = (await root.admin.exportDefinitions()).users!.filter(({ user }) => user === 'ann')
  await root.admin.removeUser('ann')
  await root.admin.importDefinitions({ users })
  expect((await root.admin.users()).find(({ user }) => user === 'ann')).toMatchObject({
    rights: { read: ['#key:notices/{{user}}.#', '#key:carts/{{user}}'] },
    denied: { read: ['#key:notices/ann.secret'] },
  })
  const wrong = { users: [{ user: 'bob', rights: { write: ['#key:carts/bob'] } }] }
  await expect(root.admin.importDefinitions(wrong)).rejects.toThrow("cannot have a pattern that begins with '#key:'")
})

it.each([
  ['#key:notices', "has the form '#key:STREAM/PATTERN'"],
  ['#key:/ann', "has the form '#key:STREAM/PATTERN'"],
  ['#key:notices.*/ann', 'names one stream'],
  ['#key:notices.{{sub}}/#', 'names one stream'],
  ['#key:meshmq.keys/#', 'a stream of the cluster'],
  ['#key:notices/a..b', 'an empty word'],
  ['#key:notices/cart-{{sub}}', 'a whole word'],
  ['#key:notices/#.{{sub}}', "no '#' may precede"],
])('The pattern %s is refused', async (pattern, text) => {
  const { root } = await start()
  await expect(root.admin.setUser('ann', { rights: { read: [pattern] } })).rejects.toThrow(text)
})
