/** The brokers and replicas that the metadata names, while nodes share addresses, stop and return. */
import { expect, it } from 'vitest'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { KAFKA, portOf, wireClientOf } from './cluster.ts'
import { producerOf } from './producer.ts'

const at = (advertise: string) => ({ kafka: { ...KAFKA.kafka, advertise } })
const IDS = [1, 2, 3]

/** Waits until exactly these nodes are in sync, as the first of them sees it. */
async function metadataWith(mesh: LoopbackMesh, inSync: number[]) {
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
  const mesh = closeAfterTest(await LoopbackMesh.start(at('localhost:9092')))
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

it('With transactions, librdkafka from 2.10 on finds a stopped broker at a running node, and each group once', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(KAFKA))
  const client = await wireClientOf(mesh)
  await client.createTopic('t', 8)
  const groups = [...'abcdefgh']
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: 0 }] }]
  for (const groupId of groups) await client.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics })
  await metadataWith(mesh, IDS)
  await mesh.stopNode('n3')
  await metadataWith(mesh, [1, 2])
  const open = async (port: number, clientSoftwareName: string, clientSoftwareVersion: string) => {
    const opened = closeAfterTest(await WireClient.open(port))
    await opened.call('ApiVersions', { clientSoftwareName, clientSoftwareVersion })
    return opened
  }
  const metadataFor = async (name: string, version: string) =>
    (await open(portOf(mesh), name, version)).call('Metadata', { topics: null })
  const countFor = async (name: string, version: string) => (await metadataFor(name, version)).brokers.length
  expect(await countFor('librdkafka', '2.10.0')).toBe(2)

  await producerOf(client)
  expect([
    await countFor('librdkafka', '2.9.1'),
    await countFor('apache-kafka-java', '4.0.0'),
    await countFor('confluent-kafka-javascript', '1.3.0-librdkafka-2.10.0'),
  ]).toEqual([2, 2, 3])
  const metadata = await metadataFor('librdkafka', '2.10.0')
  expect(metadata.brokers.at(-1)).toMatchObject({ nodeId: 3, port: portOf(mesh) })
  expect(metadata.topics[0]!.partitions.map(({ leaderId }) => leaderId)).not.toContain(3)
  const listed: string[] = []
  for (const { port } of metadata.brokers) {
    const answer = await (await open(port, 'librdkafka', '2.10.0')).call('ListGroups', {})
    listed.push(...answer.groups.map(({ groupId }) => groupId))
  }
  expect(listed.sort()).toEqual(groups)
})
