/** Who may use a virtual host that is added later. */
import { expect, it } from 'vitest'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

it("a user with RabbitMQ's wildcards gets no later virtual host, unless it was granted", async () => {
  const mesh = closeAfterTest(await TestMesh.start())
  const tokenOf = (user: string) => `the token of the user ${user}`
  const connect = (user: string) => mesh.connect({ logger: false, token: tokenOf(user) })
  const all = { admin: true, manage: true, queues: ['#'], configure: ['#'] }
  await (await mesh.connect({ logger: false })).admin.setUser('root', {
    tokens: { main: tokenOf('root') },
    rights: all,
  })
  const root = await connect('root')
  const users = {
    rabbit: { queues: ['#'], configure: ['#'] },
    granted: { read: ['#', 'legal.#'] },
    own: { queues: ['#'] },
  }
  for (const [user, rights] of Object.entries(users))
    await root.admin.setUser(user, { tokens: { main: tokenOf(user) }, rights })
  await root.admin.addVirtualHost('payroll')
  await root.admin.importDefinitions({ virtualHosts: ['legal'] })
  const readable = []
  for (const queue of ['plain', 'payroll.private', 'legal.private']) {
    await root.queue(queue).declare()
    for (const user of Object.keys(users))
      if (
        await (await connect(user))
          .queue(queue)
          .peek()
          .catch(() => false)
      )
        readable.push(`${user} ${queue}`)
  }
  expect(readable.filter((each) => !each.endsWith('plain'))).toEqual([
    'own payroll.private',
    'granted legal.private',
    'own legal.private',
  ])
  expect(readable).toContain('rabbit plain')
})
