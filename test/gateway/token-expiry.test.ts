/** The end and the renewal of logins with trusted identities, on a node in memory and in virtual time. */
import { Socket } from 'node:net'
import { expect, it, vi } from 'vitest'
import type { Client } from '../../client/index.ts'
import { adapterContextOf } from '../../node/adapter-context.ts'
import { adapterServicesOf } from '../../node/adapters/shared/host.ts'
import { setSocketIdentity } from '../../node/auth/identity.ts'
import { TOKENS_WAITING_MAX } from '../../node/auth/issuers.ts'
import { eventually } from '../support/eventually.ts'
import { startWithProvider } from './node-with-provider.ts'

const URL = 'ws://127.0.0.1:0'
const HOUR_MS = 3_600_000
const rights = { queues: ['jobs'] }

async function start() {
  const node = await startWithProvider()
  const { root } = node
  await root.admin.setUser('billing', { rights, trust: { 'corp:sub=ann': true, 'corp:groups=billing': true } })
  await root.admin.setUser('payroll', { rights, trust: { 'corp:groups=payroll': true } })
  await root.queue('jobs').declare()
  return node
}

/** Takes a message and never settles it. */
async function hold(root: Client, client: Client) {
  await root.queue('jobs').send('job')
  const handler = vi.fn(() => new Promise(() => {}))
  const { closed } = await client.queue('jobs').consume(handler, { concurrency: 5 })
  const end = closed.catch((error) => error)
  await eventually(() => expect(handler).toHaveBeenCalledOnce())
  return { handler, end }
}

it('ends an idle consumer 30 s after the expiry of its token, and requeues its message at once', async () => {
  const { clock, provider, root, connect, sessions } = await start()
  const token = provider.token({}, { seconds: 100 })
  const { end } = await hold(root, await connect({ token }))
  await clock.advance(129_999)
  expect(sessions()).toHaveLength(1)
  await clock.advance(1)
  expect(await end).toMatchObject({ code: 'Unauthorized', message: expect.stringContaining('the token has expired') })
  await clock.flush()
  expect(await root.queue('jobs').stats()).toMatchObject({ ready: 1, unsettled: 0 })
  await expect(connect({ token })).rejects.toThrow('the token has expired')
})

it('ends a session when no rule of its user matches any more', async () => {
  const { clock, provider, root, connect, sessions } = await start()
  const { end } = await hold(root, await connect({ token: provider.token({ groups: ['billing'] }) }))
  await root.admin.setUser('billing', { trust: { 'corp:groups=billing': null } })
  await clock.flush()
  expect(sessions()).toHaveLength(1)
  await root.admin.setUser('billing', { trust: { 'corp:sub=ann': null } })
  expect((await end).message).toContain('the user no longer trusts this token')
  await clock.flush()
  expect(await root.queue('jobs').stats()).toMatchObject({ ready: 1, unsettled: 0 })
})

it('renews in place with a token function, also after the function has failed once', async () => {
  const { clock, provider, root, connect, sessions } = await start()
  const token = vi.fn(async () => provider.token({}, { seconds: 100 }))
  const { handler } = await hold(root, await connect({ token }))
  const [session] = sessions()
  token.mockRejectedValueOnce(new Error('down'))
  await clock.advance(75_000)
  expect(session!.login.expiresInMs).toBe(25_000)
  for (const waitMs of [18_750, 75_188, 75_047]) {
    await clock.advance(waitMs)
    await eventually(() => expect(session!.login.expiresInMs).toBeGreaterThan(99_000))
    await clock.flush()
  }
  expect([sessions(), token.mock.calls.length, handler.mock.calls.length]).toEqual([[session], 5, 1])
})

it('calls the token function for a reconnect, and reports its failure', async () => {
  const { clock, provider, core, connect, sessions } = await start()
  let sub = 'ann'
  await connect({ token: () => provider.token({ sub, groups: 'billing' }), reconnect: {} })
  sub = 'bob'
  const { session, epoch } = sessions()[0]!.attachment
  core.gateway.closeConnection(session, epoch)
  await eventually(() => expect(core.gateway.session(session)?.user.identity?.subject).toBe('bob'))
  await expect(connect({ token: () => Promise.reject(new Error('no such file')) })).rejects.toThrow('no such file')
  await expect(connect({ token: () => undefined as never })).rejects.toThrow('must return a string')
  const hanging = connect({ token: () => new Promise(() => {}), connectTimeoutMs: HOUR_MS }).catch((error) => error)
  await clock.advance(10_000)
  expect((await hanging).message).toContain('no token within 10000 ms')
})

/** A client whose token function answers at once the first time, and later when the test says so. */
async function withSlowFunction() {
  const scene = await start()
  const { clock, provider, core, connect, sessions } = scene
  const answers: ((token: string) => void)[] = []
  const tokenOf = (sub: string, seconds = 600) => provider.token({ sub, groups: 'billing' }, { seconds })
  const token = vi.fn(() => new Promise<string>((resolve) => answers.push(resolve)))
  token.mockResolvedValueOnce(tokenOf('first'))
  const warnings: string[] = []
  const warn = (message: string) => void warnings.push(message)
  await connect({ token, reconnect: {}, logger: { debug() {}, info() {}, warn, error: warn } })
  const failures = () => warnings.filter((each) => each.includes('token function')).length
  const cut = async () => {
    const { session, epoch } = sessions()[0]!.attachment
    core.gateway.closeConnection(session, epoch)
    await clock.advance(0)
  }
  const isBackAs = (sub: string) =>
    eventually(() => expect(sessions().map(({ user }) => user.identity?.subject)).toEqual([sub]))
  return { ...scene, answers, token, tokenOf, cut, isBackAs, failures }
}

it('reconnects with its valid token after 100 ms while the function hangs, and then at once', async () => {
  const { clock, cut, isBackAs } = await withSlowFunction()
  await cut()
  await clock.advance(100)
  await isBackAs('first')
  await cut()
  await isBackAs('first')
})

it('logs a slow function at a reconnect only if it then fails', async () => {
  const { clock, answers, token, tokenOf, cut, isBackAs, failures } = await withSlowFunction()
  await cut()
  await clock.advance(300)
  answers[0]!(tokenOf('second'))
  await isBackAs('first')
  expect(failures()).toBe(0)
  token.mockReturnValueOnce(new Promise((_, reject) => clock.setTimer(5_000, () => reject(new Error('down')))))
  await cut()
  await clock.advance(4_000)
  await isBackAs('second')
  expect(failures()).toBe(0)
  await clock.advance(1_000)
  await eventually(() => expect(failures()).toBe(1))
})

it('keeps a newer token when an earlier call of the function answers late', async () => {
  const { clock, answers, tokenOf, cut, isBackAs } = await withSlowFunction()
  for (const _ of [1, 2]) {
    await cut()
    await clock.advance(10_000)
    await isBackAs('first')
  }
  answers[1]!(tokenOf('newer'))
  answers[0]!(tokenOf('older'))
  await cut()
  await clock.advance(10_000)
  await isBackAs('newer')
})

it('waits for a slow function after its token was refused', async () => {
  const { clock, root, core, answers, tokenOf, isBackAs } = await withSlowFunction()
  await root.admin.setUser('billing', { trust: { 'corp:groups=billing': null } })
  await eventually(() => expect(answers).toHaveLength(1))
  await clock.advance(9_000)
  answers[0]!(tokenOf('ann'))
  await isBackAs('ann')
  expect([core.access.failedLogins, answers.length]).toEqual([0, 1])
})

it.each([
  ['throws', () => Promise.reject(new Error('down'))],
  ['hangs', () => new Promise<string>(() => {})],
])('a watch outlasts a token function that %s beyond the expiry, but not refused new tokens', async (_, outage) => {
  const { clock, provider, root, connect, sessions } = await start()
  await root.admin.setUser('billing', { rights: { read: ['carts'] } })
  await root.store('carts').declare()
  let token = async () => provider.token({}, { seconds: 10 })
  const watch = (await connect({ token: () => token(), reconnect: {} })).store('carts').watch('ann')
  const next = () => watch.next().catch((error) => error)
  /** The node checks signatures in real time, so the virtual time passes in small steps. */
  const passUntil = (isDone: () => boolean) => eventually(() => clock.advance(1_000).then(isDone))

  const change = next()
  token = outage
  const endMs = clock.now() + 100_000
  await passUntil(() => clock.now() > endMs)
  expect(sessions()).toEqual([])
  await root.store('carts').set('ann', 'hat')
  token = async () => provider.token({}, { seconds: 3_600 })
  await passUntil(() => sessions().length === 1)
  expect(await clock.passUntil(change)).toMatchObject({ value: { value: 'hat' } })

  const ended = vi.fn()
  void next().then(ended)
  await root.admin.setUser('billing', { trust: { 'corp:sub=ann': null } })
  await passUntil(() => ended.mock.calls.length > 0)
  expect(ended).toHaveBeenCalledWith(expect.objectContaining({ code: 'Unauthorized' }))
})

it("renews an adapter's session only for the same user, and keeps the old login after a failure", async () => {
  const { clock, provider, core, connect, sessions } = await start()
  await connect({ token: provider.token({}, { seconds: 10 }) })
  const { session } = sessions()[0]!.attachment
  const { renewLogin, loginOf } = adapterContextOf(core, () => URL)
  const codeOf = (token: string) => renewLogin(session, token).catch(({ code }) => code)
  const before = loginOf(session)
  expect(await codeOf(provider.token({ aud: 'other' }))).toBe('Unauthorized')
  expect(await codeOf(provider.token({ sub: 'bob', groups: 'payroll' }))).toBe('Forbidden')
  expect(await codeOf('master')).toBe('Forbidden')
  expect(await codeOf(provider.token({}, { header: { kid: 'a' } }))).toBe('Unauthorized')
  expect(await codeOf(provider.token({}, { header: { kid: 'b' } }))).toBe('NoQuorum')
  expect(loginOf(session)).toBe(before)
  const renewed = await renewLogin(session, provider.token({ groups: 'payroll' }, { seconds: 50 }))
  expect(renewed).toMatchObject({ name: 'billing', deadlineMs: clock.wallMs() + 80_000 })
  await clock.advance(79_999)
  expect(loginOf(session)).toBe(renewed)
  await clock.advance(1)
  expect(await codeOf(provider.token())).toBe('SessionLost')
})

it('lets the name choose among several users, and gives no ticket', async () => {
  const { provider, core, connect, sessions } = await start()
  const token = provider.token({ groups: 'payroll' })
  await expect(connect({ token })).rejects.toThrow(
    'several users trust this token, so name one of them: billing, payroll',
  )
  await connect({ token, user: 'payroll' })
  await connect({ user: 'payroll', password: provider.token() })
  expect(sessions().map(({ user }) => [user.name, core.access.ticketFor(user)])).toEqual([
    ['payroll', undefined],
    ['billing', undefined],
  ])
})

it('tells a client the reason only if the signature is right, and logs it without the token', async () => {
  const { provider, connect, lines } = await start()
  const tokens = [provider.token({ aud: 'other' }), provider.token({ iss: 'other' }), provider.token({ sub: 'bob' })]
  const told = await Promise.all(tokens.map((token) => connect({ token }).catch(({ message }) => message)))
  expect(told.map((message) => message.replace(/.*: /, ''))).toEqual([
    'the token is not accepted',
    'the token is not accepted',
    'no user trusts this token',
  ])
  const log = JSON.stringify(lines)
  for (const reason of ['aud', 'no issuer has the URL', 'corp:bob']) expect(log).toContain(reason)
  for (const token of tokens) expect(log).not.toContain(token.split('.')[2])
})

it("logs in with a socket's certificate unless the client sends credentials, until it expires", async () => {
  const { clock, root, connect, sessions } = await start()
  await root.admin.setUser('billing', { trust: { 'certificate:cn=app': true } })
  const identity = { issuer: 'certificate', claims: { cn: 'app' }, expiresAtMs: clock.wallMs() + 5_000 }
  await expect(connect({ token: 'wrong' }, { identity })).rejects.toMatchObject({ code: 'Unauthorized' })
  await connect({}, { identity })
  await clock.advance(4_999)
  expect(sessions()).toHaveLength(1)
  await clock.advance(1)
  expect(sessions()).toEqual([])
})

it("lets an adapter log in with its socket's certificate, and act for a user whose login has ended", async () => {
  const { clock, config, core, root, sessions } = await start()
  await root.admin.setUser('billing', { trust: { 'certificate:cn=app': true } })
  const node = { ...adapterContextOf(core, () => URL), config, certificates: undefined, whyFull: () => undefined }
  const { logIn } = adapterServicesOf(node)
  const [socket, login] = [new Socket(), { user: '', password: '', isAnonymous: true }]
  await expect(logIn(socket, login, 'app')).rejects.toMatchObject({ code: 'Unauthorized' })
  setSocketIdentity(socket, { issuer: 'certificate', claims: { cn: 'app' }, expiresAtMs: clock.wallMs() + 5_000 })
  await logIn(socket, login, 'app')
  expect(sessions().map(({ user }) => user.name)).toEqual(['billing'])
  await clock.advance(5_000)
  await eventually(() => sessions().length === 0)
  const former = await logIn(socket, { formerUser: 'billing' }, 'app')
  await former.queue('jobs').send('job')
  await expect(former.queue('other').declare()).rejects.toMatchObject({ code: 'Forbidden' })
  await former.close()
})

it('logs in hundreds of clients of one address at once', async () => {
  const { provider, core } = await start()
  const users = await Promise.all(
    Array.from({ length: 600 }, () => core.access.authenticate({ token: provider.token() })),
  )
  expect(users.map(({ name }) => name)).toEqual(Array(600).fill('billing'))
})

it('renews a login while wrong tokens from its address fill the queue of new logins', async () => {
  const { provider, core, connect, sessions } = await start()
  await connect({ token: provider.token() })
  const { login, socket } = sessions()[0]!
  const unsigned = provider.token().replace(/[^.]+$/, '')
  const logIn = (token: string) => core.access.authenticate({ token }, socket.address).catch(({ code }) => code)
  const flood = Array.from({ length: TOKENS_WAITING_MAX + 10 }, (_, i) => logIn(`${unsigned}${1000 + i}`))
  await expect(login.renew({ token: provider.token() })).resolves.toMatchObject({ name: 'billing' })
  expect(new Set(await Promise.all(flood))).toEqual(new Set(['Unauthorized', 'Overloaded']))
})
