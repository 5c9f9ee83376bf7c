import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { encodeRequest, WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { apis } from '../../../node/adapters/kafka/codec/specification.ts'
import type { ApiName } from '../../../node/adapters/kafka/codec/types.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { fc, runs } from '../../support/property.ts'
import { connected, KAFKA, kafkaJsOf, newName, portOf, useCluster, wireClientOf } from './cluster.ts'
import { TestMember } from './group-member.ts'

const errors: unknown[] = []
const quiet = () => {}
const logger = { debug: quiet, info: quiet, warn: quiet, error: (...logged: unknown[]) => void errors.push(logged) }
const mesh = useCluster(1, { logger })
const names = (Object.keys(apis) as ApiName[]).filter((name) => !name.startsWith('Sasl'))

describe('a connection', () => {
  it('answers an unknown version of ApiVersions in version 0, with the versions of that request alone', async () => {
    const client = await wireClientOf(mesh())
    const response = await client.exchange(encodeRequest('ApiVersions', {}, 5))
    const [errorCode, count, key] = [response.readInt16BE(4), response.readInt32BE(6), response.readInt16BE(10)]
    expect([errorCode, count, key]).toEqual([Code.unsupportedVersion, 1, apis.ApiVersions.key])
    expect((await client.call('ApiVersions', {})).apiKeys).toContainEqual({ apiKey: 0, minVersion: 0, maxVersion: 12 })
  })

  it('answers every offered version of every request', async () => {
    const client = await wireClientOf(mesh())
    for (const name of names) {
      for (let version: number = apis[name].from; version <= apis[name].to; version++) {
        await expect(client.call(name, { acks: 1 } as never, version), `${name} ${version}`).resolves.toBeDefined()
      }
    }
  })

  it.each([
    ['a request above the size limit', Buffer.from('7fffffff00', 'hex')],
    ['an unknown API', Buffer.from('0000000a03e700000000000100ff', 'hex')],
    ['an old version of Produce', encodeRequest('Produce', {}, 2)],
    ['an array of a billion elements', Buffer.from('0000000e00030001000000010000' + '40000000', 'hex')],
  ])('is closed at %s, which harms no other', async (_, bytes) => {
    const [client, other] = [await wireClientOf(mesh()), await wireClientOf(mesh())]
    await expect(client.exchange(bytes)).rejects.toThrow('closed')
    expect((await other.createTopic(newName())).errorCode).toBe(0)
  })

  it('gets an answer or is closed whatever bytes it sends, and the node logs no error', async () => {
    const topic = newName()
    await (await wireClientOf(mesh())).createTopic(topic)
    const partitions = [{ timestamp: 5, partitionMaxBytes: 100 }]
    const body = {
      acks: 1,
      topics: [{ name: topic, topic, partitions }],
      topicData: [{ name: topic, partitionData: [{}] }],
    }
    const changes = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 0x7f, 0x80, 0xff)), { maxLength: 3 })
    const fuzzed = names.filter((name) => !/Fetch$|Produce|JoinGroup|SyncGroup/.test(name) || name === 'OffsetFetch')
    const property = fc.property(fc.constantFrom(...fuzzed), fc.nat(), changes, async (name, number, changed) => {
      const { from, to } = apis[name]
      const fields = /Txn|^OffsetFetch|DeleteTopics/.test(name) ? {} : body
      const request = encodeRequest(name, fields as never, from + (number % (to - from + 1)))
      for (const [at, byte] of changed) request[12 + (at % (request.length - 12))] = byte
      const client = await WireClient.open(portOf(mesh()))
      await client.exchange(request).catch(quiet)
      await client.close()
    })
    await fc.assert(property, { numRuns: runs(1_500) })
    expect(errors).toEqual([])
  })
})

describe('a login', () => {
  const secured = useCluster(1, { tokens: ['node-token-0123456789'] })

  /** Without a password, whose hash is costly, the user gets a token. */
  async function userWith(settings: { password?: string; rights?: object; quotas?: object }) {
    const admin = await secured().client('n1', { token: 'node-token-0123456789' })
    const user = newName().replace('.', '-')
    const secret = settings.password ?? `the-token-of-${user}-0123456789`
    await admin.admin.setUser(user, settings.password ? settings : { tokens: { main: secret }, ...settings })
    const client = await wireClientOf(secured())
    expect(await client.logIn(user, secret)).toBe(0)
    return { admin, client, user }
  }

  it('is needed, and fails with a wrong password or another mechanism', async () => {
    const { user } = await userWith({ password: 'a password' })
    const [wrong, kerberos, none] = [
      await wireClientOf(secured()),
      await wireClientOf(secured()),
      await wireClientOf(secured()),
    ]
    expect(await wrong.logIn(user, 'a guess')).toBe(Code.saslAuthenticationFailed)
    expect(await kerberos.call('SaslHandshake', { mechanism: 'GSSAPI' })).toEqual({
      errorCode: Code.unsupportedSaslMechanism,
      mechanisms: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'],
    })
    await expect(none.call('Metadata', { topics: null })).rejects.toThrow('closed')
    await Promise.all([wrong.closed, kerberos.closed])
  })

  it("does not tell a client that it refuses the node's own URL", async () => {
    const client = await wireClientOf(secured())
    await client.call('SaslHandshake', { mechanism: 'PLAIN' })
    const { errorMessage } = await client.call('SaslAuthenticate', { authBytes: Buffer.from('\0ann\0a guess') })
    expect(errorMessage).toBe('the user or the password is not accepted')
  })

  it('takes a token as the password, also after version 0 of the handshake', async () => {
    const client = await wireClientOf(secured())
    await client.call('SaslHandshake', { mechanism: 'PLAIN' }, 0)
    const token = Buffer.from('\0any\0node-token-0123456789')
    expect(await client.exchange(Buffer.concat([Buffer.of(0, 0, 0, token.length), token]))).toHaveLength(0)
    expect((await client.createTopic(newName())).errorCode).toBe(0)
  })

  it('without `publish` cannot add a partition to a transaction, but may delete records', async () => {
    const { admin, client, user: transactionalId } = await userWith({ rights: { queues: ['#'], publish: ['open'] } })
    for (const name of ['open', 'closed']) await admin.stream(name).declare({ retention: 'forever' })
    const producer = await client.call('InitProducerId', { transactionalId, transactionTimeoutMs: 60_000 })
    const { resultsByTopicV3AndBelow: results } = await client.call('AddPartitionsToTxn', {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producer.producerId,
      v3AndBelowProducerEpoch: producer.producerEpoch,
      v3AndBelowTopics: ['open', 'closed'].map((name) => ({ name, partitions: [0] })),
    })
    expect(results.map(({ resultsByPartition }) => resultsByPartition[0]!.partitionErrorCode)).toEqual([
      Code.operationNotAttempted,
      Code.topicAuthorizationFailed,
    ])
    // Kafka trims only what it has used.
    const operator = await wireClientOf(secured())
    expect(await operator.logIn('any', 'node-token-0123456789')).toBe(0)
    expect((await operator.produce('closed', ['a'])).errorCode).toBe(0)
    const deleted = await client.call('DeleteRecords', { topics: [{ name: 'closed', partitions: [{ offset: -1 }] }] })
    expect(deleted.topics[0]!.partitions[0]!.errorCode).toBe(0)

    const other = await userWith({ rights: { queues: ['#'], publish: ['#'] } })
    const { errorCode } = await other.client.produce('open', ['a'], { producer: { ...producer, transactionalId } })
    expect(errorCode).toBe(Code.transactionalIdAuthorizationFailed)
  })

  it('gets the errors of the real request from validateOnly, which changes nothing', async () => {
    const { client: owner } = await userWith({ rights: { queues: ['#'], publish: ['#'], subscribe: ['#'] } })
    const { admin, client } = await userWith({ rights: { queues: ['#'] } })
    await admin.admin.setLimit('partitions', 1_000)
    const [full, empty] = [newName(), newName()]
    for (const topic of [full, empty]) await owner.createTopic(topic)
    // A group prevents compaction.
    await admin.stream(full).group('g').declare()
    const codes = async (from: WireClient, name: string, count: number, validateOnly: boolean) => {
      const topics = [{ name: `${name}.new`, numPartitions: 1, replicationFactor: -1 }]
      const resources = [
        { resourceType: 2, resourceName: name, configs: [{ name: 'cleanup.policy', value: 'compact' }] },
      ]
      const created = await from.call('CreateTopics', { validateOnly, topics })
      const grown = await from.call('CreatePartitions', { validateOnly, topics: [{ name, count, assignments: null }] })
      const altered = await from.call('IncrementalAlterConfigs', { validateOnly, resources })
      return [...created.topics, ...grown.results, ...altered.responses].map(({ errorCode }) => errorCode)
    }
    const rejected = [Code.topicAuthorizationFailed, Code.policyViolation, Code.invalidConfig]
    expect([await codes(client, full, 1000, true), await codes(client, full, 1000, false)]).toEqual([
      rejected,
      rejected,
    ])
    expect(await codes(owner, empty, 2, true)).toEqual([0, 0, 0])
    // A compacted topic would reject a record without a key.
    expect((await owner.produce(empty, ['a'])).errorCode).toBe(0)
    expect(await codes(owner, empty, 2, false)).toEqual([0, 0, 0])
  })

  it("has the user's permissions and quotas, and ends with the user", async () => {
    const rights = { queues: ['own.#'], publish: ['own.out'], subscribe: ['own.#'] }
    const { admin, client, user } = await userWith({ rights, quotas: { queues: 2 } })
    await admin.stream('foreign').declare({ retention: 'forever' })
    const codes = await Promise.all([
      ...['own.in', 'own.out', 'own.more', 'other'].map((topic) => client.createTopic(topic)),
      ...['own.out', 'own.in', 'foreign'].map((topic) => client.produce(topic, ['a'])),
      client.fetch('own.in', 0),
      client.fetch('foreign', 0),
      client.offsetAt('foreign', -1),
    ])
    const denied = Code.topicAuthorizationFailed
    expect(codes.map(({ errorCode }) => errorCode)).toEqual([
      0,
      0,
      Code.policyViolation,
      denied,
      0,
      denied,
      denied,
      0,
      denied,
      denied,
    ])
    expect((await client.call('Metadata', { topics: null })).topics.map(({ name }) => name)).toEqual([
      'own.in',
      'own.out',
    ])
    await admin.admin.removeUser(user)
    await client.closed
  })

  it('works with KafkaJS', async () => {
    const rights = { queues: ['#'], publish: ['#'], subscribe: ['#'] }
    const { user: username } = await userWith({ password: 'a password', rights })
    const kafka = kafkaJsOf(secured(), ['n1'], { sasl: { mechanism: 'plain', username, password: 'a password' } })
    const sent = await (await connected(kafka.producer())).send({ topic: newName(), messages: [{ value: 'a' }] })
    expect(sent).toMatchObject([{ errorCode: 0, baseOffset: '0' }])
  })
})

describe('a node with TLS', () => {
  const authority = new TestAuthority()

  it('takes a login and records over TLS, and closes a connection without it', async () => {
    const password = 'node-token-0123456789'
    const tls = await authority.sign()
    const node = closeAfterTest(await LoopbackMesh.start({ ...KAFKA, tls, tokens: [password] }, 1))
    const ssl = { ca: readFileSync(authority.ca) }
    const kafka = kafkaJsOf(node, ['n1'], { ssl, sasl: { mechanism: 'plain', username: 'any', password } })
    const sent = await (await connected(kafka.producer())).send({ topic: 'orders', messages: [{ value: 'a' }] })
    expect(sent).toMatchObject([{ errorCode: 0, baseOffset: '0' }])
    await expect((await wireClientOf(node)).call('ApiVersions', {})).rejects.toThrow('closed')
  })
})

describe('a cluster', () => {
  it('names the same leaders at every node, and recognizes a repeated batch at another node after a restart', async () => {
    const three = closeAfterTest(await LoopbackMesh.start(KAFKA))
    const ids = ['n1', 'n2', 'n3']
    const first = await wireClientOf(three)
    await first.createTopic('orders', 30)
    const leadersAt = async (id: string) => {
      const { topics } = await (await wireClientOf(three, id)).call('Metadata', { topics: [{ name: 'orders' }] })
      return topics[0]!.partitions.map(({ leaderId }) => leaderId)
    }
    await eventually(async () => new Set(await leadersAt('n1')).size === 3)
    const leaders = await leadersAt('n1')
    expect([await leadersAt('n2'), await leadersAt('n3')]).toEqual([leaders, leaders])
    const producer = await first.call('InitProducerId', { transactionalId: null })
    await first.produce('orders', ['a', 'b'], { producer })

    await three.stopNode('n1')
    await eventually(async () => !(await leadersAt('n2')).includes(1))
    expect((await leadersAt('n2')).filter((_, i) => leaders[i] !== 1)).toEqual(leaders.filter((leader) => leader !== 1))
    for (const id of ['n2', 'n3']) await three.stopNode(id)
    for (const id of ids) await three.startNode(id)
    await three.ready()
    const last = await wireClientOf(three, 'n3')
    expect(await last.produce('orders', ['a', 'b'], { producer })).toMatchObject({ errorCode: 0, baseOffset: 0 })
    expect(await last.readAll('orders')).toHaveLength(2)
  })

  it('lists all groups at each node if the nodes advertise one address', async () => {
    const two = closeAfterTest(await LoopbackMesh.start({ kafka: { ...KAFKA.kafka, advertise: '127.0.0.1:9092' } }, 2))
    const client = await wireClientOf(two)
    await client.createTopic('t')
    await eventually(
      async () => (await client.call('Metadata', { topics: null })).topics[0]!.partitions[0]!.isrNodes.length === 2,
    )
    for (let i = 0; i < 12; i++) await new TestMember(client, `g${i}`).commit('t', [0])
    expect((await client.call('ListGroups', {})).groups).toHaveLength(12)
  })

  it('needs an address to advertise beyond loopback', async () => {
    const lone = closeAfterTest(await LoopbackMesh.prepare({ tokens: ['node-token-0123456789'] }, 1))
    await expect(lone.startNode('n1', { kafka: { listen: '0.0.0.0:0' } })).rejects.toThrow(
      'kafka.advertise: must be set',
    )
  })
})
