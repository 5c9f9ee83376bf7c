/** The metadata of users and virtual hosts. */
import { expect, it } from 'vitest'
import { USER_METADATA_CHARS_MAX } from '../../../wire/model/management/metadata.ts'
import { scene } from '../support/scene.ts'
import { codeOf, World } from '../support/world.ts'

it('merges changes, and ends with its virtual host', () => {
  const { client, world } = scene()
  for (const virtualHost of ['/', 'shop']) {
    for (const metadata of [{ description: 'd' }, { tags: ['t'] }])
      client.control({ type: 'addVirtualHost', virtualHost, metadata })
  }
  client.control({ type: 'removeVirtualHost', virtualHost: 'shop' })
  client.control({ type: 'setUser', user: 'u', metadata: { a: '1', b: '2' } })
  client.control({ type: 'setUser', user: 'u', metadata: { a: null, c: '3' } })
  const { virtualHostMetadata, users } = world.machine.definitions('', 10)
  expect(virtualHostMetadata).toEqual([{ name: '/', description: 'd', tags: ['t'] }])
  expect(users![0]!.metadata).toEqual({ b: '2', c: '3' })
})

it('has a limit for all users together, which a removed user no longer counts toward', () => {
  const { client } = scene(new World())
  const metadata = { a: 'x'.repeat(USER_METADATA_CHARS_MAX / 100) }
  const add = (i: number) => codeOf(client.control({ type: 'setUser', user: `u${i}`, metadata }))
  expect(Array.from({ length: 100 }, (_, i) => add(i)).indexOf('LimitExceeded')).toBe(99)
  client.control({ type: 'removeUser', user: 'u0' })
  expect(add(99)).toBe('ok')
})
