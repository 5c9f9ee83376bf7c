/** A unique job in a Redis worker's list, for users who may read its queue or also that list. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { useCluster } from '../sqs/cluster.ts'

const mesh = useCluster(1, REDIS_PORT)

it("the queue's permissions do not reach into the worker's list", async () => {
  const clientWith = async (token?: string) => closeAfterTest(await mesh().client('n1', { token, logger: false }))
  const anyone = await clientWith()
  await anyone.queue('jobs').declare()
  const { id } = await anyone.queue('jobs').send('job', { dedupId: 'a', dedupUntil: 'ended' })
  const worker = redisAt(mesh(), 'n1')
  await worker.lmove('jobs', 'busy', 'LEFT', 'RIGHT')
  worker.disconnect()
  const tokenOf = (user: string) => user.padEnd(32, '.')
  await anyone.admin.setUser('root', { tokens: { main: tokenOf('root') }, rights: { admin: true, queues: ['#'] } })
  const root = await clientWith(tokenOf('root'))
  const queueFor = async (user: string, rights: object) => {
    await root.admin.setUser(user, { tokens: { main: tokenOf(user) }, rights: { queues: ['jobs'], ...rights } })
    return (await clientWith(tokenOf(user))).queue('jobs')
  }
  const [blind, reader] = [await queueFor('blind', {}), await queueFor('reader', { read: ['busy'] })]
  expect([await blind.status(id), await blind.get(id)]).toEqual([{ state: 'running', id }, undefined])
  expect(await reader.get(id)).toMatchObject({ processingList: 'busy' })
  for (const queue of [blind, reader]) await expect(queue.remove(id)).rejects.toMatchObject({ code: 'Forbidden' })
  expect(await root.queue('jobs').remove(id)).toBe(true)
})
