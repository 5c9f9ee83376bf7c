/** Who may log in through AMQP while nobody has made users or tokens. */
import { expect, it } from 'vitest'
import { credentialsOf } from '../../../node/adapters/amqp/login.ts'
import { Access } from '../../../node/auth/access.ts'

const guest = { user: 'guest', password: 'guest' }

it.each(['127.0.0.1', '::1'])('guest may come from %s', (address) => {
  expect(credentialsOf(new Access([]), guest, address)).toEqual({})
})

it.each(['192.0.2.1', undefined])('guest may not come from %s', (address) => {
  expect(() => credentialsOf(new Access([]), guest, address)).toThrow(expect.objectContaining({ code: 'Unauthorized' }))
})
