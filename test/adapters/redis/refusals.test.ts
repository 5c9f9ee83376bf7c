/** The errors that Redis would not have given. phpredis raises no exception for ERR, WRONGTYPE or an error of EXEC. */
import { once } from 'node:events'
import { expect, it } from 'vitest'
import { errorOf as replyOf } from '../../../node/redis-keyspace/base/errors.ts'
import { type ErrorCode, errorKinds } from '../../../wire/errors.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { errorOf, newKey, REDIS_PORT, redisAt, socketAt, useCluster } from './cluster.ts'

const mesh = useCluster()

it('No error of the cluster becomes an ERR', () => {
  const codes = Object.keys(errorKinds).map((code) => replyOf({ code: code as ErrorCode, message: '' }).text.trim())
  expect(new Set(codes)).toEqual(new Set(['REFUSED', 'NOPERM', 'OOM', 'LOADING', 'TRYAGAIN']))
})

it('A limit or a difference from Redis is REFUSED', async () => {
  const [redis, list] = [redisAt(mesh()), newKey()]
  await redis.rpush(list, 'a')
  for (const [name, ...args] of [
    ['SET', list, 'v'],
    ['SET', 'k'.repeat(9_000), 'v'],
    ['EXPIRE', list, 1e10],
    ['COPY', 'a', 'b', 'DB', 1],
    ['EVAL', "redis.call('SET', string.rep('k', 9000), 'v')", 0],
    ['RPUSH', list, Buffer.alloc(17 * 1024 * 1024)],
  ] as [string, ...string[]][]) {
    expect([name, await errorOf(redis.call(name, ...args))]).toEqual([
      name,
      expect.stringMatching(/^REFUSED \w|^REFUSED '/),
    ])
  }
})

it('The last command of a pipelined transaction gets the cause for which EXEC is refused', async () => {
  const [full, { exchange, socket }] = [newKey(), await socketAt(mesh())]
  await closeAfterTest(await mesh().client('n1'))
    .queue(full)
    .declare({ maxLength: 1, overflow: 'reject' })
  const commands = `MULTI\r\nRPUSH ${full} a\r\nRPUSH ${full} b\r\n`
  const replies = /^\+OK\r\n\+QUEUED\r\n-(OOM .*)\r\n-EXECABORT .* because of: \1\r\n$/
  expect(await exchange(`${commands}EXEC\r\n`)).toMatch(replies)

  // The same holds if EXEC arrives in two pieces.
  socket.write(`${commands}EX`)
  const [first] = await once(socket, 'data')
  expect(first + (await exchange('EC\r\n'))).toMatch(replies)
})

it('A client that waits for each QUEUED gets it', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.multi({ pipeline: false })
  expect([await redis.incr(key), await redis.incr(key), await redis.exec()]).toEqual([
    'QUEUED',
    'QUEUED',
    [
      [null, 1],
      [null, 2],
    ],
  ])
})

it('A node that stops during a login closes the connection without an error', async () => {
  const token = 'node-token-0123456789'
  const lonely = closeAfterTest(await LoopbackMesh.prepare({ ...REDIS_PORT, tokens: [token] }))
  await lonely.startNode('n1')
  const [waiting, other] = [await socketAt(lonely), await socketAt(lonely)]
  waiting.socket.write(`AUTH ${token}\r\nLPUSH jobs a\r\n`)
  other.socket.write('QUIT\r\n')
  await other.closed
  await lonely.stopNode('n1')
  expect(await waiting.closed).toBe('')
})

it('The error for RESTORE points to the way to bring data in', async () => {
  expect(await errorOf(redisAt(mesh()).restore(newKey(), 0, 'x'))).toMatch(/^ERR unknown command .*from-redis\.md/)
})
