/** The brokers and replicas that the metadata names, while nodes share addresses, stop and return. */
import { expect, it } from 'vitest'
import { TestMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { KAFKA, wireClientOf } from './cluster.ts'

const at = (advertise: string) => ({ kafka: { ...KAFKA.kafka, advertise } })
const IDS = [1, 2, 3]

/** Waits until exactly these nodes are in sync, as the first of them sees it. */
async function metadataWith(mesh: TestMesh, inSync: number[]) {
  const client = await wireClientOf(mesh, `n${inSync[0]}`)
  const read = async () => {
    const { brokers, topics } = await client.call('Metadata', { topics: [{ name: 't' }] })
    return { brokers, ...topics[0]!.partitions[0]! }
  }
  await eventually(async () => String((await read()).isrNodes?.toSorted()) === String(inSync))
  const metadata = await read()
  expect(metadata.replicaNodes.toSorted()).toEqual(IDS)
  return metadata
}

it('Each address is one broker whose id outlasts its node, and a node that is down stays a replica', async () => {
  const mesh = closeAfterTest(await TestMesh.start(at('localhost:9092')))
  await (await wireClientOf(mesh)).createTopic('t')
  const { brokers, leaderId } = await metadataWith(mesh, IDS)
  expect(brokers).toMatchObject([{ nodeId: leaderId, port: 9092 }])
  const [node, others] = [`n${leaderId}`, IDS.filter((id) => id !== leaderId)]

  await mesh.stopNode(node)
  expect(await metadataWith(mesh, others)).toMatchObject({ brokers, leaderId, offlineReplicas: [] })
  await mesh.startNode(node, at('LOCALHOST:9092'))
  expect((await metadataWith(mesh, IDS)).brokers).toMatchObject([{ nodeId: leaderId }])

  await mesh.stopNode(node)
  await metadataWith(mesh, others)
  await mesh.startNode(node, at('localhost:9093'))
  expect((await metadataWith(mesh, IDS)).brokers.map(({ port }) => port).sort()).toEqual([9092, 9093])
  await mesh.stopNode(node)
  expect(await metadataWith(mesh, others)).toMatchObject({ brokers: [{ port: 9092 }], offlineReplicas: [leaderId] })
})
