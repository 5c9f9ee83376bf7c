/** Streams on real nodes: lost nodes, restarts, compaction, and permissions. */
import { expect, it } from 'vitest'
import type { Stream } from '../../client/index.ts'
import { statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { addTokenUser } from '../support/token-user.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024
const small = { segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: MIB, entryCacheBytes: MIB }
const quiet = { logger: false } as const
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

async function readAll(stream: Stream): Promise<[offset: number, body: unknown][]> {
  const all: [number, unknown][] = []
  for await (const { offset, body } of stream.read({ follow: false })) all.push([offset, body])
  return all
}

it('Appends get each offset once and a reader gets each message once, while every node stops in turn', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const writer = (await mesh.clientOf(undefined, quiet)).stream('log')
  await writer.declare({ retention: 'forever' })
  const read: unknown[] = []
  const stop = new AbortController()
  const reader = (await mesh.clientOf(undefined, quiet)).stream('log').read({ signal: stop.signal })
  const reading = (async () => {
    for await (const { body } of reader) read.push(body)
  })()
  const offsets: unknown[] = []
  let isWriting = true
  const writing = (async () => {
    while (isWriting) {
      const acks = await Promise.all(upTo(20).map((n) => writer.append('a', offsets.length + n)))
      offsets.push(...acks.map(({ offset }) => offset))
    }
  })()
  for (const id of mesh.ids) {
    const before = read.length
    await eventually(() => read.length > before + 100)
    await mesh.stopNode(id)
    await mesh.startNode(id)
    await mesh.ready()
  }
  isWriting = false
  await writing
  await eventually(() => read.length >= offsets.length)
  stop.abort()
  await reading
  expect(offsets).toEqual(upTo(offsets.length))
  expect(read).toEqual(offsets)
  await mesh.agreedState()
})

// The node reuses the buffers of its reads, but its socket refers to large messages until it has written them.
it('Small and large messages arrive intact when they are read from segment files', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const stream = (await mesh.clientOf(undefined, quiet)).stream('log')
  await stream.declare({ retention: 'forever', segmentBytes: MIB })
  const bodies = upTo(300).map((n) => `${n},`.repeat(n < 200 ? 2_000 : 20_000 + 100 * n))
  await Promise.all(bodies.map((body) => stream.append('a', body)))
  const read = await readAll(stream)
  expect(bodies.filter((body, n) => read[n]?.[1] !== body).length).toBe(0)
})

it('A stream outlasts compaction, the install of a checkpoint and a restart of all nodes', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(small))
  const absent = mesh.ids[2]!
  await mesh.stopNode(absent)
  const client = await mesh.clientOf(mesh.runningUrls, quiet)
  const [kept, short] = [client.stream('kept'), client.stream('short')]
  await kept.declare({ retention: 'forever' })
  await short.declare({ bind: 'filler', retention: { count: 3 } })
  const large = 'large '.repeat(500_000)
  await kept.append('a', large)
  for (let n = 1; n <= 60; n++) {
    // One entry holds messages that stay and messages that compaction cuts out.
    await Promise.all([client.publish('filler', 'x'.repeat(200_000)), kept.append('a', n), short.append('a', n)])
  }
  await mesh.startNode(absent)
  await mesh.ready()
  await mesh.agreedState()
  expect((await statusOf(mesh.url(absent))).checkpointIndex).toBeGreaterThan(0)
  await mesh.restart()
  for (const id of mesh.ids) {
    const own = await mesh.client(id, quiet)
    expect(await readAll(own.stream('kept'))).toEqual(upTo(61).map((n) => [n, n === 0 ? large : n]))
    expect((await readAll(own.stream('short'))).map(([offset]) => offset)).toEqual([117, 118, 119])
  }
})

it('A user needs queues for a stream, subscribe for its bindings and publish for the topics of its appends', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root-token-of-the-test'] }, 1))
  const root = await mesh.clientOf(undefined, { ...quiet, token: 'root-token-of-the-test' })
  const rights = { queues: ['acme.#'], subscribe: ['acme.#'], publish: ['acme.#'] }
  const login = await addTokenUser(root, 'acme', { rights, quotas: { queues: 1 } })
  await root.stream('secret').declare({ retention: 'forever' })
  const client = await mesh.clientOf(undefined, { ...quiet, ...login })
  const [own, secret] = [client.stream('acme.log'), client.stream('secret')]
  const forbidden = [
    () => own.declare({ bind: '#', retention: 'forever' }),
    () => own.append('other', 1),
    () => secret.declare({ retention: 'forever' }),
    () => secret.append('acme.a', 1),
    () => secret.setRetention({ count: 1 }),
    () => secret.stats(),
    () => readAll(secret),
    () => own.delete(),
  ]
  for (const call of forbidden) await expect(call(), String(call)).rejects.toMatchObject({ code: 'Forbidden' })
  await own.declare({ bind: 'acme.#', retention: 'forever' })
  await own.append('acme.a', 1)
  expect(await readAll(own)).toEqual([[0, 1]])
  expect((await client.admin.streams()).map(({ stream }) => stream)).toEqual(['acme.log'])
  await expect(client.queue('acme.jobs').declare()).rejects.toMatchObject({ code: 'LimitExceeded' })

  const watcherLogin = await addTokenUser(root, 'watcher', { rights: { observe: true } })
  const watcher = (await mesh.clientOf(undefined, { ...quiet, ...watcherLogin })).stream('acme.log')
  expect(await watcher.stats()).toMatchObject({ messages: 1 })
  await expect(readAll(watcher)).rejects.toMatchObject({ code: 'Forbidden' })
})
