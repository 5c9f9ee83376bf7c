/** A burst to many live readers costs work in proportion to their number, and only a part of it in each turn. */
import { afterEach, expect, it, vi } from 'vitest'
import { StoredFrame } from '../../node/machine/index.ts'
import { OffsetList } from '../../node/machine/stream/offset-list.ts'
import { Tail } from '../../node/machine/stream/tail.ts'
import { MessageReader } from '../../node/replica/body-reader.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { mostPerTurn } from '../support/most-per-turn.ts'

const READERS = 600
const keys = Array.from({ length: READERS }, (_, i) => `customer-${i}.`)

afterEach(() => void vi.restoreAllMocks())

async function start() {
  const mesh = closeAfterTest(await TestMesh.start())
  return { mesh, client: await mesh.connect({ logger: false }) }
}

it("The readers of keys do not look at each other's messages, and are served over several turns", async () => {
  const { mesh, client } = await start()
  const notices = client.stream('notices')
  await notices.declare({ retention: 'forever', keys: true })
  const pages = await Promise.all(keys.map(() => mesh.connect({ logger: false })))
  const nexts = keys.map((key, i) => pages[i]!.stream('notices').read({ key }).next())
  await mesh.advance(1)
  const [ranges, frames] = [vi.spyOn(Tail.prototype, 'range'), vi.spyOn(StoredFrame, 'find')]
  const reads = vi.spyOn(MessageReader.prototype, 'read')
  const most = await mostPerTurn(
    () => reads.mock.calls.length,
    () => Promise.all([...keys.map((key) => notices.append('news', key, { key })), ...nexts]),
  )
  expect((await Promise.all(nexts)).map(({ value }) => value?.body)).toEqual(keys)
  expect(ranges.mock.calls.length).toBeLessThan(20 * READERS)
  expect(frames.mock.calls.length).toBeLessThan(READERS / 10)
  expect(most).toBeLessThan(READERS / 2)
})

it.each([
  ['key', (key: string) => key],
  ['prefix', (prefix: string) => ({ prefix })],
])("The watchers of a %s get each of their changes, and do not look at the others' changes", async (_, selectorOf) => {
  const { mesh, client } = await start()
  const carts = client.store('carts')
  await carts.declare()
  await Promise.all(keys.map((key) => carts.set(key, 'old')))
  const watchers = keys.map((key) => carts.watch(selectorOf(key)))
  await Promise.all(watchers.map((watcher) => watcher.next()))
  await mesh.advance(1)
  let visited = 0
  const { from } = OffsetList.prototype
  vi.spyOn(OffsetList.prototype, 'from').mockImplementation(function (this: OffsetList<never>, offset) {
    return Iterator.from(from.call(this, offset)).filter(() => ++visited > 0)
  })
  await Promise.all([...keys.map((key) => carts.set(key, 'new')), ...keys.map((key) => carts.delete(key))])
  for (const watcher of watchers) {
    expect((await watcher.next()).value).toMatchObject({ value: 'new' })
    expect((await watcher.next()).value).toMatchObject({ deleted: true })
  }
  expect(visited).toBeGreaterThan(0)
  expect(visited).toBeLessThan(20 * READERS)
})
