/** Tests the worker with a cluster in memory, whose clock the test moves. */
import { Test, type TestingModule } from '@nestjs/testing'
import type { Client } from 'meshmq'
import { TestMesh } from 'meshmq/testing'
import { AppModule } from './app.module'
import { MailService } from './mail.service'
import { Mailer } from './mailer'
import { MESHMQ } from './meshmq.module'

const send = jest.fn()
let mesh: TestMesh
let client: Client
let app: TestingModule

beforeEach(async () => {
  send.mockReset()
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  app = await Test.createTestingModule({ imports: [AppModule] })
    .overrideProvider(MESHMQ)
    .useValue(client)
    .overrideProvider(Mailer)
    .useValue({ send })
    .compile()
  await app.init()
})

afterEach(async () => {
  await app.close()
  await mesh.close()
})

it('sends a welcome mail', async () => {
  await app.get(MailService).welcome('jo@example.com')
  await mesh.settled()
  expect(send.mock.calls).toEqual([['jo@example.com']])
})

it('retries after a failure', async () => {
  send.mockRejectedValueOnce(new Error('the provider is down'))
  await app.get(MailService).welcome('jo@example.com')
  await mesh.settled()
  expect(send).toHaveBeenCalledTimes(1)

  await mesh.advance(60_000)
  expect(send).toHaveBeenCalledTimes(2)
})

it('does not retry a mail to an invalid address', async () => {
  await app.get(MailService).welcome('jo')
  await mesh.settled()
  const [dead] = await client.queue('meshmq.dead-letters').peek({ origin: 'mails' })
  expect(dead.body).toEqual({ to: 'jo' })
  expect(send).not.toHaveBeenCalled()
})
