/** SCRAM logins and ACLs, with KafkaJS. */
import kafkajs from 'kafkajs'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import type { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { deleteAcls } from '../../../node/adapters/kafka/acls/administration.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { connected, kafkaJsOf, newName, useCluster, wireClientOf } from './cluster.ts'

const {
  AclOperationTypes: Op,
  AclResourceTypes: Type,
  ResourcePatternTypes: Pattern,
  AclPermissionTypes: Effect,
} = kafkajs
const mesh = useCluster(1, { tokens: ['master'] })

let root: Client
let user: string
beforeEach(async () => {
  root = closeAfterTest(await mesh().client('n1', { token: 'master' }))
  user = newName()
})

const adminOf = (username: string, password: string, mechanism = 'plain') =>
  connected(
    kafkaJsOf(mesh(), ['n1'], { sasl: { mechanism, username, password } as never, retry: { retries: 0 } }).admin(),
  )

async function wireClientAs(name: string, password: string): Promise<WireClient> {
  const client = await wireClientOf(mesh())
  expect(await client.logIn(name, password)).toBe(0)
  return client
}

describe('SCRAM', () => {
  const password = 'pässword, with = signs'

  it('logs in with both hash functions, survives an export, and ends with a new password', async () => {
    await root.admin.setUser(user, { password, scram: true, rights: { read: [user] } })
    for (const stream of [user, newName()]) await root.stream(stream).declare({ retention: 'forever' })
    const users = (await root.admin.exportDefinitions()).users!.filter((each) => each.user === user)
    await root.admin.removeUser(user)
    await root.admin.importDefinitions({ users })
    for (const mechanism of ['scram-sha-256', 'scram-sha-512']) {
      expect(await (await adminOf(user, password, mechanism)).listTopics()).toEqual([user])
    }
    expect((await root.admin.users()).find((each) => each.user === user)?.hasScram).toBe(true)
    await expect(adminOf(user, 'a guess', 'scram-sha-256')).rejects.toThrow('not accepted')
    await root.admin.setUser(user, { password })
    await expect(adminOf(user, password, 'scram-sha-512')).rejects.toThrow('set with --scram')
  })

  it('fails alike for an unknown user, and needs the password to be enabled', async () => {
    await expect(adminOf('nobody', password, 'scram-sha-256')).rejects.toThrow('not accepted')
    await expect(root.admin.setUser(user, { scram: true })).rejects.toThrow('needs the password')
  })
})

describe('ACLs', () => {
  const aclOf = (operation: number, resourceName: string, more = {}) => ({
    resourceType: Type.TOPIC,
    resourceName,
    resourcePatternType: Pattern.LITERAL,
    principal: `User:${user}`,
    host: '*',
    operation,
    permissionType: Effect.ALLOW,
    ...more,
  })
  const filterOf = (more = {}) => ({
    resourceType: Type.ANY,
    resourcePatternType: Pattern.ANY,
    principal: `User:${user}`,
    operation: Op.ANY,
    permissionType: Effect.ANY,
    ...more,
  })
  const prefixed = { resourcePatternType: Pattern.PREFIXED }
  const token = () => `the-token-of-${user}-0123456789`
  const current = async () => (await root.admin.users()).find((each) => each.user === user)!

  async function described(more = {}): Promise<string[]> {
    const { resources } = await (await adminOf('root', 'master')).describeAcls(filterOf(more))
    const nameOf = (names: object, value: number) => Object.entries(names).find(([, each]) => each === value)![0]
    return resources.flatMap(({ resourceType, resourceName, resourcePatternType, acls }) => {
      const operations = acls.map((acl) => (acl.permissionType === Effect.DENY ? '-' : '') + nameOf(Op, acl.operation))
      return `${nameOf(Type, resourceType)} ${resourceName}${resourcePatternType === Pattern.PREFIXED ? '…' : ''} ${operations.sort()}`
    })
  }

  it('show no granted key, and a denied key as a denial of its topic that they cannot remove', async () => {
    await root.admin.setUser(user, { rights: { read: ['#key:notices/#'] }, denied: { read: ['#key:carts/bob'] } })
    expect(await described()).toEqual(['TOPIC carts -READ'])
    await (await adminOf('root', 'master')).deleteAcls({ filters: [filterOf()] }).catch(() => {})
    expect((await current()).denied).toEqual({ read: ['#key:carts/bob'] })
  })

  it('of a producer and a consumer grant their topics and groups, and nothing else of these names', async () => {
    await root.admin.setUser(user, { tokens: { main: token() } })
    const [other, queue] = [newName(), `${user}-queue`]
    await root.stream(other).declare({ retention: 'forever' })
    await root.queue(queue).declare()
    const acl = [Op.DESCRIBE, Op.WRITE, Op.CREATE, Op.READ].map((operation) => aclOf(operation, user, prefixed))
    await (await adminOf('root', 'master')).createAcls({
      acl: [...acl, aclOf(Op.READ, '*', { resourceType: Type.GROUP })],
    })
    expect(await described()).toEqual([`TOPIC ${user}… CREATE,READ,WRITE`, 'GROUP * READ'])

    const client = await wireClientAs(user, token())
    await client.createTopic(user)
    const topics = [{ name: user, partitions: [{ partitionIndex: 0, committedOffset: 1 }] }]
    const codes = [
      (await client.produce(user, ['a'])).errorCode,
      (await client.fetch(user, 0)).errorCode,
      (await client.call('OffsetCommit', { groupId: other, generationIdOrMemberEpoch: -1, topics })).topics[0]!
        .partitions[0]!.errorCode,
      (await client.fetch(other, 0)).errorCode,
      (await client.call('DeleteTopics', { topicNames: [user] }, 5)).responses[0]!.errorCode,
      (await client.call('CreatePartitions', { topics: [{ name: user, count: 2, assignments: null }] })).results[0]!
        .errorCode,
    ]
    expect(codes).toEqual([0, 0, 0, ...Array(3).fill(Code.topicAuthorizationFailed)])
    const sdk = closeAfterTest(await mesh().client('n1', { token: token() }))
    await expect(sdk.queue(queue).peek()).rejects.toMatchObject({ code: 'Forbidden' })
  })

  it('are deleted as they were created, and denials become denied patterns', async () => {
    await root.admin.setUser(user, { rights: { observe: true } })
    const admin = await adminOf('root', 'master')
    await admin.createAcls({
      acl: [aclOf(Op.ALL, 'shop.', prefixed), aclOf(Op.WRITE, 'shop.audit', { permissionType: Effect.DENY })],
    })
    expect(await current()).toMatchObject({
      rights: { configure: ['#stream:shop.*.#'] },
      denied: { write: ['#stream:shop.audit'] },
    })
    expect(await described({ resourcePatternType: Pattern.MATCH, resourceName: 'shop.audit' })).toEqual([
      'TOPIC shop.… ALL',
      'TOPIC shop.audit -WRITE',
    ])
    expect(await described({ resourcePatternType: Pattern.MATCH, resourceName: 'shopping' })).toEqual([])
    await expect(admin.deleteAcls({ filters: [filterOf({ operation: Op.DELETE })] })).rejects.toThrow()
    await admin.deleteAcls({ filters: [filterOf({ operation: Op.WRITE, permissionType: Effect.ALLOW })] })
    expect(await described({ permissionType: Effect.ALLOW })).toEqual([
      'TOPIC shop.… ALTER,ALTER_CONFIGS,CREATE,DELETE,READ',
    ])
    await admin.deleteAcls({ filters: [filterOf()] })
    expect(await current()).toEqual({ user, hasPassword: false, tokens: [], rights: { observe: true } })
  })

  it('are deleted by many filters in several turns of the event loop, and listed once', async () => {
    await root.admin.setUser(user, { rights: { read: Array.from({ length: 1000 }, (_, i) => `#stream:t${i}`) } })
    let [turn, isDone] = [0, false]
    const countTurns = () => {
      turn++
      if (!isDone) setImmediate(countTurns)
    }
    const turns = new Set<number>()
    const filter = {
      ...{ resourceNameFilter: null, patternTypeFilter: 1, principalFilter: `User:${user}`, hostFilter: null },
      ...{ operation: 1, permissionType: 1 },
      // The handler reads this field whenever it applies the filter to this user.
      get resourceTypeFilter() {
        turns.add(turn)
        return 1
      },
    }
    const context = { raw: RawClient.of(root), host: { publicFacts: { version: 6 } } }
    countTurns()
    try {
      const response = await deleteAcls({ filters: Array(20).fill(filter) }, context as never)
      expect(response?.filterResults?.flatMap(({ matchingAcls }) => matchingAcls).length).toBe(1000)
    } finally {
      isDone = true
    }
    expect(turns.size).toBeGreaterThan(1)
    expect((await current()).rights).toEqual({})
  })

  it('show the patterns of the CLI, and do not delete them', async () => {
    const rights = { queues: ['a'], read: ['b.#', '*.c'], write: ['d:*'] }
    await root.admin.setUser(user, { rights })
    expect(await described({ resourceType: Type.TOPIC })).toEqual([
      'TOPIC a ALTER,ALTER_CONFIGS,CREATE,READ',
      'TOPIC b READ',
      'TOPIC b.… READ',
    ])
    const filter = {
      resourceTypeFilter: 1,
      resourceNameFilter: 'b',
      patternTypeFilter: 3,
      principalFilter: `User:${user}`,
      hostFilter: null,
      operation: 1,
      permissionType: 1,
    }
    const { filterResults } = await (await wireClientAs('root', 'master')).call('DeleteAcls', { filters: [filter] })
    expect(filterResults[0]!.matchingAcls[0]!.errorMessage).toContain("part of the pattern 'b.#' of 'read'")
    expect((await current()).rights).toEqual(rights)
  })

  it('without an equal are refused with the reason, and the others of the request are created', async () => {
    await root.admin.setUser(user, {})
    const refused = [
      [aclOf(Op.READ, 'a', { host: '10.0.0.1' }), 'the host must be *'],
      [aclOf(Op.READ, 'a', { principal: 'User:*' }), 'belongs to one user'],
      [aclOf(Op.READ, 'a', { principal: 'User:nobody' }), 'no such user'],
      [aclOf(Op.DELETE, 'a'), 'Use All'],
      [aclOf(Op.DESCRIBE, 'a'), 'cannot be allowed or denied alone'],
      [aclOf(Op.WRITE, 'a', { resourceType: Type.GROUP }), 'no such operation'],
      [aclOf(Op.WRITE, 'a', { resourceType: Type.TRANSACTIONAL_ID }), 'needs no ACL'],
      [aclOf(Op.ALTER, 'kafka-cluster', { resourceType: Type.CLUSTER }), 'only topics and groups'],
      [aclOf(Op.READ, 'a#', prefixed), 'not a valid'],
    ] as const
    const creations = [...refused.map(([acl]) => acl), aclOf(Op.READ, 'b')]
    const { results } = await (await wireClientAs('root', 'master')).call('CreateAcls', { creations })
    expect(results.map(({ errorCode, errorMessage }) => errorCode && errorMessage)).toEqual([
      ...refused.map(([, reason]) => expect.stringContaining(reason)),
      0,
    ])
    expect((await current()).rights).toEqual({ read: ['#stream:b'] })
  })

  it('that are created concurrently are all kept', async () => {
    await root.admin.setUser(user, {})
    const names = ['a', 'b', 'c', 'd']
    const clients = await Promise.all(names.map(() => wireClientAs('root', 'master')))
    await Promise.all(clients.map((client, i) => client.call('CreateAcls', { creations: [aclOf(Op.READ, names[i]!)] })))
    expect((await current()).rights.read!.toSorted()).toEqual(names.map((name) => `#stream:${name}`))
  })
})
