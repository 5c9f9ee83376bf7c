/** Streams whose older messages are in segment files, on real nodes. */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import type { ReadFrom, Stream } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024
const small = { segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: MIB, entryCacheBytes: MIB }
const quiet = { logger: false } as const

async function readAll(stream: Stream, from: ReadFrom = 'first') {
  const all = []
  for await (const { id, offset, topic, key, timestamp, body } of stream.read({ from, follow: false })) {
    all.push({ id, offset, topic, key, timestamp, body })
  }
  return all
}

function filesOf(mesh: LoopbackMesh, id: string): Record<string, string> {
  const folder = path.join(mesh.dataDir(id), 'streams')
  return Object.fromEntries(readdirSync(folder).map((name) => [name, readFileSync(path.join(folder, name), 'base64')]))
}

it('Sealed messages read as they did in the log, on a new member and after a restart too', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(small))
  const client = await mesh.clientOf(mesh.urls.slice(0, 2), quiet)
  const stream = client.stream('log')
  await stream.declare({ retention: 'forever', segmentBytes: MIB })
  const append = (n: number, length: number) =>
    stream.append(`tópic.${n % 3}`, `${n} `.padEnd(length, '.'), n % 5 === 0 ? { key: `🔑${n}` } : {})
  await Promise.all(Array.from({ length: 100 }, (_, n) => append(n, 10 * n)))
  const inLog = await readAll(stream)
  for (let n = 100; n < 130; n++) await append(n, n === 110 ? 3 * MIB : 200_000)
  const all = await readAll(stream)
  expect(all.slice(0, 100)).toEqual(inLog)
  expect(all.map(({ offset, body }) => [offset, Number.parseInt(body as string, 10)])).toEqual(
    all.map((_, n) => [n, n]),
  )
  const time = all[115]!.timestamp
  expect((await readAll(stream, { time }))[0]).toEqual(all.find(({ timestamp }) => timestamp >= time))

  await mesh.stopNode('n3')
  rmSync(mesh.dataDir('n3'), { recursive: true })
  await mesh.startNode('n3')
  await mesh.ready()
  await mesh.agreedState()
  for (const id of mesh.ids) await mesh.stopNode(id)
  expect(Object.keys(filesOf(mesh, 'n3')).length).toBeGreaterThan(5)
  expect(filesOf(mesh, 'n3')).toEqual(filesOf(mesh, 'n1'))
  await Promise.all(mesh.ids.map((id) => mesh.startNode(id)))
  await mesh.ready()
  const again = (await mesh.client('n3', quiet)).stream('log')
  expect(await readAll(again)).toEqual(all)

  await again.delete()
  await eventually(() => mesh.ids.every((id) => readdirSync(path.join(mesh.dataDir(id), 'streams')).length === 0))
})
