/** Real nodes with a port for Kafka's clients, for all tests of one file. */
import { Kafka, type KafkaConfig, logLevel } from 'kafkajs'
import { afterAll, beforeAll } from 'vitest'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { nextNumber } from '../../support/per-file.ts'

export const KAFKA = { kafka: { listen: '127.0.0.1:0' } }

/** A name that no other test of the file uses. */
export function newName(): string {
  return `test.${nextNumber()}`
}

export function portOf(mesh: LoopbackMesh, id = 'n1'): number {
  return mesh.node(id).adapterPorts.kafka!
}

/** It is closed after the test. */
export async function wireClientOf(mesh: LoopbackMesh, id = 'n1'): Promise<WireClient> {
  return closeAfterTest(await WireClient.open(portOf(mesh, id)))
}

export function kafkaJsOf(mesh: LoopbackMesh, ids = ['n1'], config: Partial<KafkaConfig> = {}): Kafka {
  return new Kafka({ brokers: ids.map((id) => `127.0.0.1:${portOf(mesh, id)}`), logLevel: logLevel.NOTHING, ...config })
}

/** Connects a producer, consumer or admin of KafkaJS until the end of the test. */
export async function connected<T extends { connect(): Promise<void>; disconnect(): Promise<void> }>(
  client: T,
): Promise<T> {
  closeAfterTest({ close: () => client.disconnect() })
  await client.connect()
  return client
}

/** Call it at the top level of a test file. The result is usable within the tests. */
export function useCluster(count = 1, options: Parameters<typeof LoopbackMesh.start>[0] = {}): () => LoopbackMesh {
  let mesh: LoopbackMesh
  beforeAll(async () => {
    mesh = await LoopbackMesh.start({ ...KAFKA, ...options }, count)
  })
  afterAll(() => mesh.close())
  return () => mesh
}
