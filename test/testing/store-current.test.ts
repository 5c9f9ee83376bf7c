/** The option `onCurrent` of `store.watch`. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Store } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let store: Store

beforeEach(async () => {
  mesh = await TestMesh.start()
  store = (await mesh.connect({ logger: false })).store('carts')
  await store.declare()
})

afterEach(() => mesh.close())

async function follow(keys?: Parameters<Store['watch']>[0]) {
  const lines: string[] = []
  const loop = async () => {
    for await (const { key } of store.watch(keys, { onCurrent: () => lines.push('current') })) lines.push(key)
  }
  void loop()
  await mesh.advance(0)
  return lines
}

it('is called without a delay in an empty store, and only once', async () => {
  const lines = await follow()
  expect(lines).toEqual(['current'])
  await store.set('a', 1)
  await mesh.advance(10_000)
  expect(lines).toEqual(['current', 'a'])
})

it.each([
  [undefined, ['a.1', 'b.1']],
  ['a.1', ['a.1']],
  ['deleted', []],
  [{ prefix: 'b.' }, ['b.1']],
  [{ prefix: 'c.' }, []],
])('is called after the present values of %j', async (keys, present) => {
  for (const key of ['a.1', 'b.1', 'deleted']) await store.set(key, 1)
  await store.delete('deleted')
  expect(await follow(keys)).toEqual([...present, 'current'])
})

it('is called after the last of several pages', async () => {
  const keys = Array.from({ length: 40 }, (_, i) => `key ${i}`)
  for (const key of keys) await store.set(key, new Uint8Array(200_000))
  expect(await follow()).toEqual([...keys, 'current'])
})

it('fails the loop if it throws, or is no function', async () => {
  const onCurrent = () => Promise.reject(new Error('no display'))
  await expect(store.watch('a', { onCurrent }).next()).rejects.toThrow('no display')
  await expect(store.watch('a', { onCurrent: true as never }).next()).rejects.toMatchObject({ code: 'Validation' })
})
