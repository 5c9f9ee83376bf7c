/** Real nodes with a port for Redis, for all tests of one file, and clients: ioredis, and a bare socket. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { Redis, type RedisOptions } from 'ioredis'
import { afterAll, beforeAll } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { nextNumber } from '../../support/per-file.ts'

export const REDIS_PORT = { redis: { listen: '127.0.0.1:0' } }

/** A key that no other test of the file uses. */
export function newKey(): string {
  return `test-${nextNumber()}`
}

/** Call it at the top level of a test file. The result is usable within the tests. */
export function useCluster(count = 1, options: Parameters<typeof LoopbackMesh.start>[0] = {}): () => LoopbackMesh {
  let mesh: LoopbackMesh
  beforeAll(async () => {
    mesh = await LoopbackMesh.start({ ...REDIS_PORT, ...options }, count)
  })
  afterAll(() => mesh.close())
  return () => mesh
}

/** The client speaks RESP2, does not reconnect, and is closed after the test. */
export function redisAt(mesh: LoopbackMesh, id = 'n1', options: RedisOptions = {}): Redis {
  const port = mesh.node(id).adapterPorts.redis!
  const settings = { host: '127.0.0.1', port, protocol: 2, retryStrategy: () => null, ...options }
  const redis = new Redis(settings as never).on('error', () => {})
  closeAfterTest({ close: async () => redis.disconnect() })
  return redis
}

/** Lets XTRIM and XDEL reach a stream that another protocol has created. */
export async function useAsKey(redis: Redis, stream: string): Promise<void> {
  await redis.xgroup('CREATE', stream, 'first-use', '$')
  await redis.xgroup('DESTROY', stream, 'first-use')
}

/** The text of the error with which the call fails. */
export function errorOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    (reply) => `no error, but ${JSON.stringify(reply)}`,
    ({ message }) => message,
  )
}

/** The replies of a pipeline or a transaction. An error is its first word. */
export function repliesOf(results: [Error | null, unknown][] | null): unknown[] | undefined {
  return results?.map(([error, reply]) => error?.message.split(' ')[0] ?? reply)
}

/** Resolves when so many commands are blocked at the client's node. */
export async function untilBlocked(redis: Redis, count: number): Promise<void> {
  await eventually(async () => (await redis.info('clients')).includes(`blocked_clients:${count}\r`))
}

export function encodeRequest(...words: readonly (string | Uint8Array)[]): Buffer {
  const bulks = words.flatMap((word) => [`$${Buffer.byteLength(word)}\r\n`, word, '\r\n'])
  return Buffer.concat([`*${words.length}\r\n`, ...bulks].map((part) => Buffer.from(part)))
}

/** A socket that collects what it gets. It is closed after the test. */
export async function socketAt(mesh: LoopbackMesh, id = 'n1') {
  const socket = connect(mesh.node(id).adapterPorts.redis!, '127.0.0.1').on('error', () => {})
  closeAfterTest({ close: async () => void socket.destroy() })
  let text = ''
  socket.on('data', (chunk) => {
    text += chunk.toString('latin1')
  })
  const closed = new Promise<string>((resolve) => socket.once('close', () => resolve(text)))
  await once(socket, 'connect')
  return {
    socket,
    /** Resolves with all that has arrived, when the node has closed the socket. */
    closed,
    /** Sends the bytes, and resolves with the replies to them. */
    async exchange(request: string | Uint8Array): Promise<string> {
      const [start, end] = [text.length, '$3\r\nend\r\n']
      socket.write(request)
      socket.write(encodeRequest('ECHO', 'end'))
      await eventually(() => text.length > start && text.endsWith(end))
      return text.slice(start, -end.length)
    },
  }
}
