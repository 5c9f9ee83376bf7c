/** Fills an offloading stream `s` on real nodes, and reads it with each protocol. */
import { readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { Redis } from 'ioredis'
import { onTestFinished } from 'vitest'
import { jsonRecord } from '../../bench/kafka/json-records.ts'
import type { Client, ReadFrom } from '../../client/index.ts'
import { WireClient } from '../../jepsen-lite/workloads/kafka/wire-client.ts'
import type { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { realDiskFolder } from '../support/place.ts'

const ANY_PORT = { listen: '127.0.0.1:0' }
export const ADAPTERS = { amqp: ANY_PORT, kafka: ANY_PORT, redis: ANY_PORT }

export function testFolder(): string {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

export async function fill(client: Client, count: number, size: number): Promise<string[]> {
  const bodies = Array.from({ length: count }, (_, i) => jsonRecord(i, size))
  for (const body of bodies) await client.stream('s').append('s', body)
  return bodies
}

export async function untilOffloaded({ admin }: Client): Promise<void> {
  const isDone = async () => {
    const { objects, waitingBytes, borrowed } = (await admin.bucketStatus())!
    return objects > 0 && waitingBytes + borrowed === 0
  }
  await eventually(isDone, { pollMs: 100 })
}

/** Resolves when each node has only the last segment. */
export async function untilEvicted(mesh: LoopbackMesh, client: Client): Promise<void> {
  await untilOffloaded(client)
  await eventually(() => mesh.ids.every((id) => readdirSync(path.join(mesh.dataDir(id), 'streams')).length <= 1), {
    pollMs: 100,
  })
}

export async function readAll(client: Client, from: ReadFrom = 'first'): Promise<unknown[]> {
  const bodies: unknown[] = []
  for await (const { body } of client.stream('s').read({ from, follow: false })) bodies.push(body)
  return bodies
}

export async function kafkaAt(mesh: LoopbackMesh, id = 'n1'): Promise<WireClient> {
  return closeAfterTest(await WireClient.open(mesh.node(id).adapterPorts.kafka!))
}

/** A fetch has no records while the node downloads them. */
export async function fetchAll(kafka: WireClient): Promise<unknown[]> {
  const values: unknown[] = []
  for (let [offset, end] = [0, 1]; offset < end;) {
    const { errorCode, records, next = offset, highWatermark } = await kafka.fetch('s', offset, { maxWaitMs: 30_000 })
    if (errorCode !== 0) throw new Error(`the fetch at ${offset} has failed with ${errorCode}`)
    values.push(...records.filter((each) => each.offset >= offset).map(({ value }) => value))
    ;[offset, end] = [next, highWatermark]
  }
  return values
}

export function redisAt(mesh: LoopbackMesh, id = 'n1'): Redis {
  const redis = new Redis(mesh.node(id).adapterPorts.redis!, '127.0.0.1', { retryStrategy: () => null })
  onTestFinished(() => redis.disconnect())
  return redis
}
