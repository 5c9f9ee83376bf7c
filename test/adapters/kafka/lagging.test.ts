/** A node whose replica is behind must not give answers that a client takes as final. */
import { expect, it } from 'vitest'
import { claimPorts } from '../../../jepsen-lite/cluster/ports.ts'
import { ClusterLinks } from '../../../jepsen-lite/cluster/proxy/links.ts'
import { Target } from '../../../jepsen-lite/cluster/proxy/target.ts'
import { seeded } from '../../../jepsen-lite/random.ts'
import type { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { addTokenUser } from '../../support/token-user.ts'
import { KAFKA, wireClientOf } from './cluster.ts'
import { TestConsumer } from './group-consumer.ts'
import { TestMember } from './group-member.ts'

const HOUR_MS = 3_600_000

/** Each is what the client learns, or the error code. */
const queries = {
  end: async (client: WireClient) => {
    const { errorCode, offset } = await client.offsetAt('old', -1)
    return errorCode || `offset ${offset}`
  },
  committed: (client: WireClient) => new TestMember(client, 'g').committed('old'),
  heartbeat: (client: WireClient) => new TestConsumer(client, 'modern', 'a').heartbeat({ memberEpoch: 2 }),
  metadata: async (client: WireClient) => {
    const { topics } = await client.call('Metadata', { topics: [{ name: 'new' }], allowAutoTopicCreation: false })
    return topics[0]!.errorCode
  },
  fetchNew: async (client: WireClient) => (await client.fetch('new', 0)).errorCode,
  fetchAhead: async (client: WireClient) => (await client.fetch('old', 2)).errorCode,
  produce: async (client: WireClient) => (await client.produce('new', ['a'])).errorCode,
}

/** Starts a cluster in which `stall` keeps everything from reaching one follower, until `links.heal`. */
async function startCluster() {
  const kafka = { ...KAFKA.kafka, consumerSessionTimeoutMs: HOUR_MS / 2 }
  const options = { kafka, leaderlessCloseMs: HOUR_MS, nodeGraceMs: HOUR_MS, sessionLeaseMs: HOUR_MS }
  const mesh = closeAfterTest(await LoopbackMesh.prepare(options))
  const plans = mesh.ids.flatMap((from) => mesh.ids.filter((to) => to !== from).map((to) => ({ from, to })))
  const { ports, release } = await claimPorts(plans.length)
  const targets = new Map(mesh.ids.map((id) => [id, new Target(Number(new URL(mesh.url(id)).port))]))
  const proxies = plans.map((plan, i) => ({ ...plan, port: ports[i]! }))
  const links = new ClusterLinks(proxies, targets, seeded(1))
  closeAfterTest({
    close: async () => {
      links.heal()
      await mesh.close()
      for (const each of [links, ...targets.values()]) each.close()
      release()
    },
  })
  const start = (id: string) => {
    const peers = proxies.filter(({ from }) => from === id).map(({ to, port }) => [to, `ws://127.0.0.1:${port}`])
    return mesh.startNode(id, { cluster: { [id]: mesh.url(id), ...Object.fromEntries(peers) } })
  }
  await Promise.all(mesh.ids.map(start))
  await mesh.ready()
  const leader = await mesh.leader()
  const lagging = mesh.ids.find((id) => id !== leader)!
  const stall = () => {
    for (const id of mesh.ids) if (id !== lagging) links.impair(id, lagging, { type: 'stall' })
  }
  return { mesh, links, leader, lagging, stall }
}

it('A node that is cut off tells its clients to try again, and has the right answers afterwards', async () => {
  const { mesh, links, leader, lagging, stall } = await startCluster()
  const writer = await wireClientOf(mesh, leader)
  await writer.createTopic('old')
  await new TestConsumer(await wireClientOf(mesh, lagging), 'modern', 'a').join(['old'])
  const readers = await Promise.all(
    Object.entries(queries).map(async ([name, query]) => ({ name, query, client: await wireClientOf(mesh, lagging) })),
  )
  for (const { client } of readers) await client.call('Metadata', { topics: [{ name: 'old' }] })
  const answers = async () =>
    Object.fromEntries(await Promise.all(readers.map(async ({ name, query, client }) => [name, await query(client)])))

  stall()
  await writer.createTopic('new')
  await writer.produce('old', ['a', 'b'])
  await new TestMember(writer, 'g').commit('old', [1])
  const elsewhere = Code.notLeaderOrFollower
  expect(await answers()).toEqual({
    ...{ end: elsewhere, fetchNew: elsewhere, fetchAhead: elsewhere, produce: elsewhere },
    ...{
      committed: Code.coordinatorNotAvailable,
      heartbeat: Code.coordinatorNotAvailable,
      metadata: Code.leaderNotAvailable,
    },
  })

  links.heal()
  await eventually(async () => (await queries.metadata(await wireClientOf(mesh, lagging))) === 0)
  for (const reader of readers) reader.client = await wireClientOf(mesh, lagging)
  const right = { end: 'offset 2', committed: ['old 0 1'], metadata: 0, fetchNew: 0, fetchAhead: 0, produce: 0 }
  expect(await answers()).toEqual({ ...right, heartbeat: [[0]] })
})

it('A user who loses a permission while the node catches up is denied, and is not told that there is nothing', async () => {
  const { mesh, links, leader, lagging, stall } = await startCluster()
  const root = await addTokenUser(await mesh.client(leader), 'root', { rights: { admin: true } })
  const operator = await mesh.client(leader, root)
  const ann = await addTokenUser(operator, 'ann', { rights: { queues: ['old', 'new', 'g'] } })
  const loggedIn = async (node: string) => {
    const client = await wireClientOf(mesh, node)
    await client.logIn('ann', ann.token)
    return client
  }
  const writer = await loggedIn(leader)
  for (const topic of ['old', 'new']) await writer.createTopic(topic)
  await new TestMember(writer, 'g').commit('old', [1])
  const calls = [
    queries.committed,
    async (client: WireClient) => (await new TestMember(client, 'g').describe()).errorCode,
    async (client: WireClient) => (await client.call('DeleteGroups', { groupsNames: ['g'] })).results[0]!.errorCode,
    async (client: WireClient) => (await client.call('OffsetDelete', { groupId: 'g', topics: [] })).errorCode,
    queries.metadata,
  ]
  await mesh.client(lagging, ann)
  const clients = await Promise.all(calls.map(() => loggedIn(lagging)))

  stall()
  await operator.admin.setUser('ann', { rights: { queues: ['old'] } })
  const answers = Promise.all(calls.map((call, i) => call(clients[i]!)))
  // This round trip lets the requests reach the lagging node first.
  await operator.admin.users()
  links.heal()
  expect(await answers).toEqual([...Array(4).fill(Code.groupAuthorizationFailed), Code.topicAuthorizationFailed])
})
