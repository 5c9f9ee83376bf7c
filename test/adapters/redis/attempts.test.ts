/** A read of sealed entries, while another client moves its group between each attempt and the log. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { RedisGateway } from '../../../node/gateway/redis/gateway.ts'
import { limits } from '../../../wire/limits.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { newKey, redisAt, useCluster } from './cluster.ts'

const mesh = useCluster()

/** Each move goes back by one entry, so the attempt lacks the id that it needs. */
async function readAgainst(conflicts: number) {
  const [reader, other, key] = [redisAt(mesh()), redisAt(mesh()), newKey()]
  const client = closeAfterTest(await mesh().client('n1'))
  await client.stream(key).declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  // These fill three segments, which each attempt reads again.
  await Promise.all(Array.from({ length: 180 }, (_, i) => other.xadd(key, `${i + 1}-0`, 'padding', 'x'.repeat(300))))
  await other.xgroup('CREATE', key, 'g', '120')

  let [attempts, readerSession] = [0, undefined as number | undefined]
  const { resultOf } = RedisGateway.prototype
  const spy = vi.spyOn(RedisGateway.prototype, 'resultOf')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: RedisGateway, session, send) {
    readerSession ??= session
    if (session === readerSession && ++attempts <= conflicts) await other.xgroup('SETID', key, 'g', `${120 - attempts}`)
    return resultOf.call(this, session, send)
  })
  const reply = await reader.xreadgroup('GROUP', 'g', 'ann', 'COUNT', 1, 'STREAMS', key, '>').catch(String)
  const [pending] = await other.xpending(key, 'g')
  return { attempts, reply, pending }
}

it('A read of sealed entries is sent again after each of 99 conflicts', async () => {
  const reply = [[expect.any(String), [['22-0', expect.any(Array)]]]]
  expect(await readAgainst(99)).toEqual({ attempts: 100, reply, pending: 1 })
})

it('After 100 conflicts it answers TRYAGAIN, and has taken nothing', async () => {
  expect(await readAgainst(100)).toEqual({ attempts: 100, reply: expect.stringContaining('TRYAGAIN'), pending: 0 })
})
