import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { LoopbackMesh } from './mesh.ts'

const token = 'root-0123456789abcdef'

it('200 workers of one machine log in together, over AMQP and HTTP', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token], amqp: { listen: '127.0.0.1:0' } }, 1))
  const root = await mesh.client('n1', { token })
  for (const user of ['worker', 'web']) {
    await root.admin.setUser(user, { password: 'the-password', rights: { publish: ['#'] } })
  }
  const together = <T>(attempt: () => Promise<T>) => Promise.all(Array.from({ length: 200 }, attempt))
  const connections = await together(() =>
    amqp.connect(`amqp://worker:the-password@127.0.0.1:${mesh.node('n1').amqpPort}`),
  )
  await Promise.all(connections.map((connection) => connection.close()))
  const post = async () => {
    const headers = { authorization: `Basic ${btoa('web:the-password')}` }
    return (
      await fetch(`${mesh.url('n1').replace('ws', 'http')}/publish/t?requireQueue=false`, { method: 'POST', headers })
    ).status
  }
  expect(new Set(await together(post))).toEqual(new Set([200]))
})
