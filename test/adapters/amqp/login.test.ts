// @needs nothing
/** AMQP logins on a cluster without users and tokens. */
import { expect, it } from 'vitest'
import { readLogin } from '../../../node/adapters/amqp/login.ts'
import { credentialsOf } from '../../../node/adapters/shared/login.ts'
import { Access } from '../../../node/auth/access.ts'

const guest = readLogin('PLAIN', Buffer.from('\0guest\0guest'))

it.each(['127.0.0.1', '::1'])('guest may come from %s', (address) => {
  expect(credentialsOf(new Access([]), guest, address)).toEqual({})
})

it.each(['192.0.2.1', undefined])('guest may not come from %s', (address) => {
  expect(() => credentialsOf(new Access([]), guest, address)).toThrow(expect.objectContaining({ code: 'Unauthorized' }))
})
