/** The protocol, bad requests, and the table of commands. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ProtocolError, RequestReader } from '../../../node/adapters/redis/codec/reader.ts'
import { commands } from '../../../node/adapters/redis/handlers.ts'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'
import { silentLogger } from '../../../node/logging/logger.ts'
import { keyOf, nameOf } from '../../../node/redis-keyspace/base/names.ts'
import { queueNameProblem } from '../../../wire/model/names.ts'
import { LoopbackMesh, type MeshNodeOptions } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { fc, runs } from '../../support/property.ts'
import { encodeRequest, errorOf, newKey, REDIS_PORT, redisAt, socketAt, untilBlocked, useCluster } from './cluster.ts'

const MIB = 1024 * 1024
const mesh = useCluster()

const startNode = async (options: MeshNodeOptions) =>
  closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, ...options }, 1))
const echoes = (count: number) => Buffer.concat(new Array(count).fill(encodeRequest('ECHO', Buffer.alloc(MIB))))

it('The page lists exactly the commands of the adapter', () => {
  const page = readFileSync('docs/reference/redis-commands.md', 'utf8')
  const table = page.slice(page.indexOf('| For | Commands |')).split('\n\n')[0]!
  expect(Array.from(table.matchAll(/`(\w+)`/g), (match) => match[1]).sort()).toEqual([...commands.keys()].sort())
})

it('Replies have the forms of the version that HELLO has chosen, and inline commands may be quoted', async () => {
  const { exchange } = await socketAt(mesh())
  const key = newKey()
  const requests = `HSET ${key} "a\\x20b" 'c d'\r\n\r\nHGETALL ${key}\nGET none\r\nLPOP none 1\r\n`
  const fields = '$3\r\na b\r\n$3\r\nc d\r\n'
  expect(await exchange(requests)).toBe(`:1\r\n*2\r\n${fields}$-1\r\n*-1\r\n`)
  expect(await exchange('HELLO 3\r\n')).toMatch(/^%7\r\n.*proto\r\n:3\r\n/s)
  expect(await exchange(requests)).toBe(`:0\r\n%1\r\n${fields}_\r\n_\r\n`)
  expect(await exchange('RESET\r\nGET none\r\n')).toBe('+RESET\r\n$-1\r\n')
})

it('A command that is missing is named with what to use, and the connection goes on', async () => {
  const redis = redisAt(mesh())
  expect(await errorOf(redis.fcall('f', 0))).toMatch(/^ERR unknown command 'fcall': meshmq has no functions/)
  expect(await errorOf(redis.call('a\r\n+OK'))).toMatch(/^ERR unknown command 'a {2}\+OK'/i)
  expect(await errorOf(redis.call('CLIENT', 'TRACKING', 'on'))).toMatch(/^ERR unknown subcommand 'TRACKING'/)
  expect(await redis.ping()).toBe('PONG')
})

it.each([
  ['above the size limit', '*2\r\n$3\r\nGET\r\n$99999999\r\n', 'invalid bulk length'],
  ['with a negative length', '*2\r\n$3\r\nGET\r\n$-2\r\n', 'invalid bulk length'],
  ['with a non-numeric length', '*1x\r\n', 'invalid multibulk length'],
  ['with an argument that is longer than its length', '*1\r\n$4\r\nPINGS\r\n', 'a bulk string is longer'],
  ['with an argument that is not a bulk string', '*1\r\n:4\r\n', "expected '$', got ':'"],
  ['with an open quote', 'ECHO "a\r\n', 'unbalanced quotes'],
  ['with too many arguments', '*99999999\r\n', 'a request may have'],
  ['with an endless line', 'x'.repeat(70_000), 'a line of the request is too long'],
  ['of HTTP', 'POST / HTTP/1.1\r\nSET from-a-page 1\r\n', 'this port speaks the protocol of Redis'],
])('A request %s closes the connection, after the earlier replies', async (kind, bytes, problem) => {
  const { socket, closed } = await socketAt(mesh())
  socket.write(`INCR ${newKey()}\r\n${bytes}`)
  const code = /size limit|too many/.test(kind) ? 'REFUSED' : 'ERR'
  expect(await closed).toContain(`:1\r\n-${code} Protocol error: ${problem}`)
  expect(await redisAt(mesh()).exists('from-a-page')).toBe(0)
})

it('A client that has closed only its own end gets the replies, up to a command that blocks', async () => {
  for (const rest of ['', 'BLPOP none 0\r\nPING\r\n']) {
    const { socket, closed } = await socketAt(mesh())
    socket.end(`INCR ${newKey()}\r\nECHO a\r\n${rest}`)
    expect(await closed).toBe(':1\r\n$1\r\na\r\n')
  }
})

it('A connection ends if its input ends within a large request that had to wait', async () => {
  const { socket, closed } = await socketAt(mesh())
  socket.end(`INCR ${newKey()}\r\n*2\r\n$4\r\nECHO\r\n$${3 * MIB}\r\nabc`)
  expect(await closed).toBe(':1\r\n')
})

it('Commands that arrive before the client closes its socket take effect', async () => {
  const [key, { socket, closed }] = [newKey(), await socketAt(mesh())]
  socket.end(`RPUSH ${key} a\r\nRPUSH ${key} b\r\n`)
  await closed
  const redis = redisAt(mesh())
  expect([await redis.blpop(key, 0), await redis.blpop(key, 0)].flat()).toEqual([key, 'a', key, 'b'])
})

it('A client may write a whole pipeline before it reads, also behind a very large reply', async () => {
  const [key, { socket, closed }] = [newKey(), await socketAt(mesh())]
  await redisAt(mesh()).set(key, Buffer.alloc(MIB))
  socket.pause().write(encodeRequest('MGET', ...new Array<string>(24).fill(key)))
  socket.write(echoes(20))
  socket.write(encodeRequest('ECHO', Buffer.alloc(3 * MIB)))
  await new Promise((resolve) => socket.write('QUIT\r\n', resolve))
  socket.resume()
  const replies = await closed
  expect([Math.floor(replies.length / MIB), replies.slice(-5)]).toEqual([47, '+OK\r\n'])
})

it('The blocked pop of a closed client takes nothing, however much it has sent behind it', async () => {
  const [key, redis, { socket }] = [newKey(), redisAt(mesh()), await socketAt(mesh())]
  socket.write(`BLPOP ${key} 0\r\n`)
  await untilBlocked(redis, 1)
  socket.end(echoes(4))
  await untilBlocked(redis, 0)
  expect([await redis.rpush(key, 'job'), await redis.lpop(key)]).toEqual([1, 'job'])
})

it.each([
  ['behind a blocked command', 'BLPOP none 0\r\n'],
  ['without reading its replies', ''],
])('A client that sends too much %s is closed, and the log says why', async (reason, first) => {
  const warnings: string[] = []
  const logger = {
    ...silentLogger,
    warn: (_: string, fields?: object) => void warnings.push(JSON.stringify(fields ?? {})),
  }
  const { socket, closed } = await socketAt(await startNode({ logger, handshakeTimeoutMs: 300 }))
  socket.pause().write(first)
  const request = echoes(1)
  for (let i = 0; i < 120; i++) socket.write(request)
  await eventually(() => warnings.some((line) => line.includes(`${64 * MIB} bytes of requests ${reason}`)))
  socket.resume()
  await closed
})

it('The backlogs of all connections share one limit, and a closed connection frees its part', async () => {
  const warnings: string[] = []
  const logger = {
    ...silentLogger,
    warn: (_: string, fields?: object) => void warnings.push(JSON.stringify(fields ?? {})),
  }
  const node = await startNode({ logger })
  const [redis, request] = [redisAt(node), echoes(1)]
  const block = async (mebibytes: number) => {
    const { socket } = await socketAt(node)
    socket.write('BLPOP none 0\r\n')
    for (let i = 0; i < mebibytes; i++) await new Promise((resolve) => socket.write(request, resolve))
    return socket
  }
  const sockets = [await block(60), await block(60), await block(60), await block(60)]
  await untilBlocked(redis, 4)
  const excess = await block(60)
  await eventually(() => excess.destroyed)
  expect(warnings.join()).toContain(`more requests than fit into the node's ${256 * MIB} bytes`)
  await untilBlocked(redis, 4)
  sockets[0]!.destroy()
  await untilBlocked(redis, 3)
  await block(60)
  await untilBlocked(redis, 4)
})

it.each([
  ['small requests', 'SELECT 0\r\n'.repeat(60_000), 60_000],
  ['blank lines', '\n'.repeat(600_000), 0],
])('The node yields between many %s that have waited behind a blocked command', async (_, requests, count) => {
  const [key, redis, { socket, exchange }] = [newKey(), redisAt(mesh()), await socketAt(mesh())]
  const replies = exchange(`BLPOP ${key} 0\r\n${requests}`)
  await untilBlocked(redis, 1)
  await eventually(() => socket.writableLength === 0)
  // The node runs in this process, so replies arrive in parts only if it yields.
  const first = once(socket, 'data')
  await redis.rpush(key, 'job')
  await first
  const bytesAtFirst = socket.bytesRead
  expect((await replies).split('+OK').length - 1).toBe(count)
  expect(bytesAtFirst).toBeLessThan(socket.bytesRead / (count > 0 ? 5 : 1))
})

it('A client without a login is closed after RESET, and while it leaves replies unread', async () => {
  const token = 'node-token-0123456789'
  const node = await startNode({ tokens: [token], handshakeTimeoutMs: 1_000 })
  // On a busy machine, the time for a login may be over before the node has read AUTH.
  const reset = await eventually(async () => {
    const attempt = await socketAt(node)
    attempt.socket.write(`AUTH ${token}\r\n`)
    expect(String(await Promise.race([once(attempt.socket, 'data'), attempt.closed]))).toBe('+OK\r\n')
    return attempt
  })
  const busy = await socketAt(node)
  // Its writes fail once the node has closed the socket.
  const flood = 'a\r\n'.repeat(100_000)
  busy.socket.pause()
  await eventually(() => {
    if (busy.socket.writableLength === 0) busy.socket.write(flood)
    return busy.socket.destroyed
  })
  reset.socket.write('RESET\r\n')
  expect(await reset.closed).toBe('+OK\r\n+RESET\r\n')
})

it('Clients that do not read the replies to their large requests keep no other large request waiting', async () => {
  for (let i = 0; i < 3; i++) {
    const { socket } = await socketAt(mesh())
    await new Promise((resolve) => socket.pause().write(encodeRequest('ECHO', Buffer.alloc(15 * MIB)), resolve))
  }
  expect(await redisAt(mesh()).echo('x'.repeat(3 * MIB))).toHaveLength(3 * MIB)
})

it('A large request waits while the memory budget is exhausted, and is read once memory is freed', async () => {
  const waits = vi.spyOn(MemoryBudget.prototype, 'onFreed')
  onTestFinished(() => waits.mockRestore())
  const request = encodeRequest('ECHO', Buffer.alloc(3 * MIB))
  const clients = await Promise.all([1, 2, 3].map(() => socketAt(mesh())))
  for (const { socket } of clients) socket.write(request.subarray(0, 100))
  await eventually(() => waits.mock.calls.length > 0)
  const replies = await Promise.all(clients.map(({ exchange }) => exchange(request.subarray(100))))
  expect(replies.map((reply) => Math.floor(reply.length / MIB))).toEqual([3, 3, 3])
})

function requestsIn(chunks: readonly Uint8Array[]): string[][] {
  const requests: string[][] = []
  const limits = { bytesMax: () => 1e6, admits: () => true, mustWait: () => false }
  const reader = new RequestReader(limits, (args) => requests.push(args.map((arg) => arg.toString('hex'))) > 0)
  for (const chunk of chunks) reader.push(Buffer.from(chunk))
  return requests
}

it('The reader finds the same requests however their bytes are split, and throws nothing but its own error', async () => {
  const requests = fc.array(fc.array(fc.uint8Array(), { minLength: 1 }))
  const property = fc.property(
    requests,
    fc.integer({ min: 1, max: 40 }),
    fc.nat(),
    fc.nat(255),
    (all, size, at, byte) => {
      const bytes = Buffer.concat(all.map((words) => encodeRequest(...words)))
      const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
        bytes.subarray(size * i, size * (i + 1)),
      )
      expect(requestsIn(chunks)).toEqual(all.map((words) => words.map((word) => Buffer.from(word).toString('hex'))))
      bytes[at % bytes.length] = byte
      try {
        requestsIn(chunks)
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError)
      }
    },
  )
  await fc.assert(property, { numRuns: runs(1000) })
})

it('Each key of each database has a valid name of its own', async () => {
  const part = fc.oneof(
    fc.constantFrom('db3', '.', '%', '2E', 'ee', ' ', '#', 'é').map(Buffer.from),
    fc.uint8Array({ maxLength: 2 }),
  )
  const property = fc.property(fc.array(part), fc.constantFrom(0, 3), (parts, database) => {
    const key = Buffer.concat(parts)
    const name = nameOf(key, database)
    expect([queueNameProblem(name), keyOf(name, database), keyOf(name, 3 - database)]).toEqual([
      undefined,
      key,
      undefined,
    ])
  })
  await fc.assert(property, { numRuns: runs(3000) })
})

it.for([
  ['shop.\xff', 'shop.%FF'],
  ['\xc3.a:b.\xc3\xa4 \xe2\x82', '%C3.a:b.ä%20%E2%82'],
  ['db3.%41..\xff.', 'db3%2E%2541.%2E%FF%2E'],
])('Bytes that are not UTF-8 change nothing else in the name of %j', ([key, name]) => {
  expect(nameOf(Buffer.from(key!, 'latin1'), 0)).toBe(name)
})

it('No arguments make a command fail inside', async () => {
  const { exchange } = await socketAt(mesh())
  const names = [...commands].filter(([, command]) => 'plan' in command && !command.flags?.includes('blocking'))
  const words = `a b g 0 1 -1 1-1 (0 - + $ * ~ 9223372036854775807 18446744073709551615-18446744073709551615 LEFT RIGHT
    CREATE MKSTREAM STREAM FULL COUNT MAXLEN MINID LIMIT IDLE TIME RETRYCOUNT FORCE PX PXAT GT`.split(/\s+/)
  const request = fc.tuple(
    fc.constantFrom(...names.map(([name]) => name)),
    fc.array(fc.constantFrom('', ...words), { maxLength: 7 }),
  )
  const property = fc.property(fc.array(request, { minLength: 50, maxLength: 50 }), async (requests) => {
    const bytes = Buffer.concat(requests.map(([name, args]) => encodeRequest(name, ...args)))
    expect(await exchange(bytes)).not.toContain('malformed')
  })
  await fc.assert(property, { numRuns: runs(200) })
})
