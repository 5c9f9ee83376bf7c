/** The warnings of `meshmq user deny`. */
import { expect, it } from 'vitest'
import { deny } from '../../node/cli/cluster/user-permissions.ts'

it('denying a virtual host warns while the common dead-letter queue stays readable', () => {
  const user = { user: 'ann', hasPassword: false, tokens: [], rights: { queues: ['shop.*.#', 'meshmq.dead-letters'] } }
  expect(deny(user, { queues: ['shop.*.#'] }).notes).toEqual([expect.stringContaining('can still read')])
  expect(deny(user, { queues: ['shop.*.#', 'meshmq.dead-letters'] }).notes).toEqual([])
})

it('a denial says that it narrows the access to the common dead-letter queue', () => {
  const user = { user: 'ann', hasPassword: false, tokens: [], rights: { queues: ['#'] } }
  expect(deny(user, { queues: ['shop.*.#'] }).notes).toEqual([expect.stringContaining('only the dead letters')])
})
