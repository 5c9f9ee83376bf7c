/** How patterns for keys relate to other patterns, and to virtual hosts. */
import { expect, it } from 'vitest'
import { isAllowed } from '../../../wire/model/permissions/decisions.ts'
import { mayReadKey } from '../../../wire/model/permissions/keys.ts'
import { includesPattern, sharesNames } from '../../../wire/model/permissions/patterns.ts'
import { isConfinedToHosts, mayUseHost } from '../../../wire/model/virtual-host.ts'

it('opens no virtual host, and is no permission for some name', () => {
  const user = { rights: { read: ['#key:shop.notices/#', '#key:shop/#'] } }
  expect(mayReadKey(user, 'shop.notices', 'ann')).toBe(true)
  expect([mayUseHost(user, 'shop'), isAllowed(user, 'read'), isAllowed(user, 'see')]).toEqual([false, false, false])
  expect(isConfinedToHosts({ rights: { read: ['shop.#', '#key:notices/#'] } }, new Set(['shop']))).toBe(true)
})

it.each([
  ['carts', '#key:carts/ann', true, true],
  ['#stream:cart*', '#key:carts/ann', true, true],
  ['#key:carts/*', '#key:carts/ann', true, true],
  ['#key:carts/#', 'carts', false, true],
  ['carts.ann', '#key:carts/ann', false, false],
  ['#group:carts', '#key:carts/ann', false, false],
  ['#key:carts/#', '#key:carts.eu/ann', false, false],
])('compares %s with %s', (wide, narrow, includes, shares) => {
  expect([includesPattern(wide, narrow), sharesNames(wide, narrow)]).toEqual([includes, shares])
})
