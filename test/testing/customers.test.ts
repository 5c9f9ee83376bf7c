/** `mesh.connect({ user, claims })` logs in as a customer, without an identity provider. */
import { expect, it } from 'vitest'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

async function start() {
  const mesh = closeAfterTest(await TestMesh.start())
  const backend = await mesh.connect({ logger: false })
  await backend.admin.setUser('customer', { rights: { publish: ['cart.{{sub}}'] }, trust: { 'shop:aud=web': true } })
  await backend.respond('cart.*', ({ caller }) => caller)
  const logIn = (claims?: Record<string, unknown>) => mesh.connect({ user: 'customer', claims, logger: false })
  return { mesh, backend, logIn }
}

it('applies the permissions of the claims, and shows the responder its caller, also hours later', async () => {
  const { mesh, backend, logIn } = await start()
  const ann = await logIn({ sub: 'ann@shop.example' })
  const sub = 'ann@shop~2Eexample'
  await mesh.advance(2 * 3_600_000)
  expect((await ann.request(`cart.${sub}`, 1)).body).toEqual({
    user: 'customer',
    issuer: 'shop',
    subject: 'ann@shop.example',
    placeholders: { user: 'customer', sub },
  })
  await expect(ann.request('cart.bob', 1)).rejects.toMatchObject({ code: 'Forbidden' })
  expect((await backend.admin.connections()).connections.map(({ user }) => user)).toContain('customer')
})

it('gives a user without claims nothing that needs one', async () => {
  const { logIn } = await start()
  expect((await (await logIn()).whoami()).rights).toEqual({})
})

it('follows changes of the user', async () => {
  const { mesh, backend, logIn } = await start()
  const ann = await logIn({ sub: 'ann', org: 'acme' })
  await backend.admin.setUser('customer', { rights: { publish: ['cart.{{org}}'] } })
  await mesh.advance(1_000)
  expect((await ann.whoami()).rights).toEqual({ publish: ['cart.acme'] })
  await backend.admin.removeUser('customer')
  await mesh.advance(20_000)
  const refusal = ann.whoami().catch(({ code }) => code)
  await mesh.advance(20_000)
  expect(await refusal).toBe('Unauthorized')
})

it('refuses logins that could not work', async () => {
  const { mesh, logIn } = await start()
  await expect(mesh.connect({ user: 'nobody' })).rejects.toThrow("there is no user 'nobody'")
  await expect(logIn({ name: 'Ann' })).rejects.toThrow("the user 'customer' needs sub in claims")
  const claims = { sub: 'ann' }
  for (const options of [{ claims }, { user: 'customer', claims, token: 'x' }, { user: 'customer', claims: 'ann' }])
    await expect(mesh.connect(options as never)).rejects.toMatchObject({ code: 'Validation' })
  await expect(mesh.connect({ token: 'wrong', logger: false })).rejects.toMatchObject({ code: 'Unauthorized' })
})
