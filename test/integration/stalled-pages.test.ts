/** A page whose handler hangs cannot stop the backend that notifies it. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { LoopbackMesh } from './mesh.ts'

it("frees the backend's quota, and tells the page that it has missed messages", { timeout: 120_000 }, async () => {
  const provider = await IdentityProvider.start()
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['master'], issuers: provider.issuers }, 1))
  const logIn = (token: string) => mesh.client('n1', { token, logger: false })
  const root = await logIn('master')
  await root.admin.setUser('customer', {
    rights: { subscribe: ['inbox.{{sub}}'] },
    trust: { 'corp:groups=customers': true },
  })
  await root.admin.setUser('backend', {
    rights: { publish: ['inbox.*'] },
    quotas: { queuedMessages: 4 },
    trust: { 'corp:groups=services': true },
  })
  const backend = await logIn(provider.token({ sub: 'shop', groups: ['services'] }))
  const ann = await logIn(provider.token({ sub: 'ann', groups: ['customers'] }))
  const [missed, later, unblocked] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ]
  await ann.subscribe('inbox.ann', ({ body }) => (body === 'later' ? later.resolve() : unblocked.promise), {
    onMissed: missed.resolve,
  })
  await root.subscribe('inbox.bob', () => {})

  for (let i = 0; i < 4; i++) await backend.publish('inbox.ann', i)
  const notifiesBob = () =>
    backend.publish('inbox.bob', 0).then(
      () => true,
      () => false,
    )
  await expect.poll(notifiesBob, { timeout: 100_000 }).toBe(true)
  await missed.promise
  await backend.publish('inbox.ann', 'later')
  await expect(later.promise).resolves.toBeUndefined()
  unblocked.resolve()
})
