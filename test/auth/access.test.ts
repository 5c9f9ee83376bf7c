import { describe, expect, it } from 'vitest'
import { Access, type KnownUser, type UserDirectory } from '../../node/auth/access.ts'
import { digestToken, hashPassword } from '../../node/auth/passwords.ts'
import type { Permission, UserRights } from '../../wire/model/permissions/types.ts'

const rights: readonly Permission[] = ['publish', 'subscribe', 'respond', 'queues', 'observe', 'manage', 'admin']

function permissionsOf(access: Access, token?: string): Permission[] {
  return rights.filter((right) => access.may(access.authenticateSync({ token }), right))
}

/** Hashes take long, so each is made once. */
const hashes = new Map<string, Promise<string>>()

function hashOf(password: string): Promise<string> {
  const hash = hashes.get(password) ?? hashPassword(password)
  hashes.set(password, hash)
  return hash
}

/** The users of a cluster, as the test changes them. */
class Users implements UserDirectory {
  permissionsOf = (name: string) => this.stored(name)
  readonly all = new Map<string, KnownUser>()

  get count(): number {
    return this.all.size
  }

  stored(name: string): KnownUser | undefined {
    return this.all.get(name)
  }

  withToken(digest: string): KnownUser | undefined {
    return [...this.all.values()].find(({ tokens }) => [...tokens.values()].includes(digest))
  }

  isStreamOrGroup = () => false
  trusting = () => []

  withAccessKey(id: string): KnownUser | undefined {
    return [...this.all.values()].find(({ accessKeys }) => accessKeys.has(id))
  }

  async set(name: string, rights: UserRights, password?: string, ...tokens: string[]): Promise<void> {
    const hash = password === undefined ? '' : await hashOf(password)
    const digests = new Map(tokens.map((token, i) => [`token-${i}`, digestToken(token)]))
    this.all.set(name, {
      name,
      password: hash,
      scram: '',
      quotas: {},
      tokens: digests,
      accessKeys: new Set(),
      claims: [],
      trust: new Set(),
      rights,
    })
  }
}

describe('access to a cluster with tokens', () => {
  const access = new Access(['first-token', 'second-token'])

  it.each(['first-token', 'second-token', ' first-token\n'])('gives every right to the holder of %j', (token) => {
    expect(permissionsOf(access, token)).toEqual(rights)
  })

  it.each([undefined, '', 'first-toke', 'first-token-', 'FIRST-TOKEN', 'first-token second-token'])(
    'gives no right for %j',
    (token) => {
      expect(permissionsOf(access, token)).toEqual([])
    },
  )
})

describe('access to a cluster without tokens', () => {
  it('gives every right to everybody, with any token', () => {
    expect(permissionsOf(new Access([]))).toEqual(rights)
    expect(permissionsOf(new Access([]), 'any')).toEqual(rights)
  })

  it('ends for everybody with the first user', async () => {
    const users = new Users()
    const access = new Access([], { users: () => users })
    const anybody = await access.authenticate({})
    await users.set('ann', { admin: true }, 'secret')
    expect(access.may(anybody, 'publish', 'a')).toBe(false)
    expect(access.isCurrent(anybody)).toBe(false)
    await expect(access.authenticate({})).rejects.toMatchObject({ code: 'Unauthorized' })
  })
})

describe('a user', () => {
  it('logs in with the password, and with a ticket on every node that knows the secret', async () => {
    const users = new Users()
    await users.set('ann', {}, 'secret')
    const options = { users: () => users }
    const [one, other] = [1, 2].map(() => new Access([], { ...options, secret: 's' }))
    const stranger = new Access([], { ...options, secret: 'another' })
    const ann = await one!.authenticate({ user: 'ann', password: 'secret' })
    expect(ann).toMatchObject({ name: 'ann', kind: 'user' })
    const shown = { user: 'ann', password: 'secret', ticket: one!.ticketFor(ann) }
    expect(other!.authenticateSync(shown)).toEqual(ann)
    expect(stranger.authenticateSync(shown)).toBeUndefined()
    expect(new Access([], { ...options, secret: ['new', 's'] }).authenticateSync(shown)).toEqual(ann)
    expect(other!.authenticateSync({ ...shown, user: 'bob' })).toBeUndefined()
    await users.set('ann', {}, 'new')
    expect(other!.authenticateSync(shown)).toBeUndefined()
    expect(one!.isCurrent(ann)).toBe(false)
  })

  it.each([
    { user: 'ann', password: 'wrong' },
    { user: 'ann' },
    { user: 'ann', ticket: '9999999999999.x' },
    { user: 'bob', password: 'secret' },
    { user: 'without-password', password: '' },
    { token: 'wrong' },
    { token: '' },
    {},
  ])('is rejected with %j', async (credentials) => {
    const users = new Users()
    await users.set('ann', {}, 'secret', 'token')
    await users.set('without-password', {}, undefined, '')
    const access = new Access([], { users: () => users })
    await expect(access.authenticate(credentials)).rejects.toMatchObject({ code: 'Unauthorized' })
    expect(access.failedLogins).toBe(1)
  })

  it('is authorized by the current rights', async () => {
    const users = new Users()
    await users.set('ann', { publish: ['orders.#'] }, undefined, 'token-1', 'token-2')
    const access = new Access([], { users: () => users })
    const ann = await access.authenticate({ token: 'token-2' })
    expect(access.may(ann, 'publish', 'orders.created')).toBe(true)
    expect(access.may(ann, 'publish', 'bills.created')).toBe(false)
    expect(() => access.require(ann, 'publish', 'bills.created')).toThrow(
      expect.objectContaining({ code: 'Forbidden', message: expect.stringContaining("'publish' for 'bills.created'") }),
    )
    await users.set('ann', { publish: ['bills.#'] }, undefined, 'token-2')
    expect(access.may(ann, 'publish', 'bills.created')).toBe(true)
    expect(access.isCurrent(ann)).toBe(true)
    await users.set('ann', { publish: ['bills.#'] }, undefined, 'token-1')
    expect(access.isCurrent(ann)).toBe(false)
  })
})
