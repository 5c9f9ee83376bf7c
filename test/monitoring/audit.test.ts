/** The audit lines that docs/reference/logs.md promises, for each protocol. */
import { describe, expect, it } from 'vitest'
import { SessionAudit } from '../../node/gateway/session-audit.ts'
import { ExpiryLog } from '../../node/logging/audit.ts'
import { eventually } from '../support/eventually.ts'
import { type Scene, setUps, type UserName, useProtocols } from './protocols.ts'

const { sceneOf, auditLines, changesOf } = useProtocols()

type Call = (scene: Scene) => Promise<unknown>
type SetUp = keyof typeof setUps
type Row = readonly [title: string, setUp: SetUp, action: string, call: Call]

/** `NAME` stands for the name of the scene. */
function redis(command: string, setUp: SetUp, action: string): Row {
  const call: Call = (s) => s.redis().call(...(command.replaceAll('NAME', s.name).split(' ') as [string]))
  return [`Redis ${command} on a ${setUp}`, setUp, action, call]
}

function kafka(api: string, action: string, request: (name: string) => object): Row {
  return [`Kafka ${api}`, 'stream', action, async (s) => (await s.kafka()).call(api as 'Metadata', request(s.name))]
}

function sqs(method: string, action: string, input = {}): Row {
  return [`SQS ${method}`, 'queue', action, (s) => s.sqs()[method as 'purgeQueue']({ QueueUrl: s.QueueUrl, ...input })]
}

function sns(method: string, action: string, input = {}): Row {
  const inputOf = ({ TopicArn, name }: Scene) => ({ TopicArn, ResourceArn: TopicArn, Name: name, ...input })
  return [`SNS ${method}`, 'topic', action, (s) => s.sns()[method as 'deleteTopic'](inputOf(s))]
}

const configs = (resourceName: string) => ({
  resources: [{ resourceType: 2, resourceName, configs: [{ name: 'retention.ms', value: '5000' }] }],
})

const grow: Call = async ({ kafka, name }) =>
  (await kafka()).call('CreatePartitions', { topics: [{ name, count: 2, assignments: null }] })

/** These fail if their object is missing. */
const strictChanges: Row[] = [
  ['SDK purge', 'queue', 'purgeQueue', async (s) => (await s.sdk()).queue(s.name).purge()],
  ['SDK pause', 'queue', 'pauseQueue', async (s) => (await s.sdk()).queue(s.name).pause()],
  ['AMQP queue.purge', 'queue', 'purgeQueue', async (s) => (await s.amqp()).purgeQueue(s.name)],
  kafka('DeleteTopics', 'deleteStream', (name) => ({ topics: [{ name }] })),
  kafka('DeleteRecords', 'trimStream', (name) => ({ topics: [{ name, partitions: [{ offset: 1 }] }] })),
  ['Kafka CreatePartitions', 'emptyStream', 'growStream', grow],
  kafka('AlterConfigs', 'configureStream', configs),
  kafka('IncrementalAlterConfigs', 'configureStream', configs),
  sqs('purgeQueue', 'purgeQueue'),
  sqs('deleteQueue', 'deleteQueue'),
  sqs('setQueueAttributes', 'configureQueue', { Attributes: { VisibilityTimeout: '5' } }),
  sqs('tagQueue', 'configureQueue', { Tags: { team: 'shop' } }),
  sns('setTopicAttributes', 'configureExchange', { AttributeName: 'DisplayName', AttributeValue: 'Shop' }),
  sns('tagResource', 'configureExchange', { Tags: [{ Key: 'team', Value: 'shop' }] }),
  redis('XGROUP SETID NAME NAME $', 'stream', 'seekGroup'),
  redis('XGROUP DESTROY NAME NAME', 'stream', 'deleteConsumerGroup'),
  redis('XGROUP DELCONSUMER NAME NAME ann', 'stream', 'deleteConsumer'),
]

const changes: Row[] = [
  ...strictChanges,
  ['SDK delete', 'stream', 'deleteStream', async (s) => (await s.sdk()).stream(s.name).delete()],
  ['AMQP exchange.delete', 'exchange', 'deleteExchange', async (s) => (await s.amqp()).deleteExchange(s.name)],
  sns('deleteTopic', 'deleteExchange'),
  redis('DEL NAME', 'stream', 'deleteStream'),
  redis('EXPIRE NAME 600', 'list', 'expire'),
  redis('PEXPIRE NAME 600000', 'stream', 'expire'),
  redis('EXPIRE NAME 0', 'stream', 'deleteStream'),
  redis('UNLINK NAME', 'list', 'purgeQueue'),
  redis('XTRIM NAME MAXLEN 0', 'stream', 'trimStream'),
  redis('XDEL NAME 1-2', 'stream', 'removeMessages'),
]

const groupChanges: Row[] = [
  kafka('DeleteGroups', 'deleteConsumerGroup', (name) => ({ groupsNames: [name] })),
  kafka('OffsetDelete', 'deleteOffsets', (groupId) => ({ groupId })),
]

/** These are audited only if they lack a permission. */
const uses: Row[] = [
  ['SDK peek', 'queue', 'peek', async (s) => (await s.sdk()).queue(s.name).peek()],
  ['SDK listen', 'nothing', 'listen', async (s) => (await s.sdk()).listen(s.name, () => {})],
  ['SDK get', 'nothing', 'storeValue', async (s) => (await s.sdk()).store(s.name).get('key')],
  ['AMQP basic.consume', 'queue', 'consume', async (s) => (await s.amqp()).consume(s.name, () => {})],
  kafka('Metadata', 'Metadata', (name) => ({ topics: [{ name }] })),
  kafka('OffsetCommit', 'OffsetCommit', (groupId) => ({ groupId })),
  kafka('CreateTopics', 'declareStream', (name) => ({ topics: [{ name }] })),
  sqs('receiveMessage', 'ReceiveMessage'),
  sns('createTopic', 'declareExchange'),
  redis('LPOP NAME', 'queue', 'pop'),
  redis('XRANGE NAME - +', 'stream', 'peek'),
  redis('GET NAME', 'value', 'peek'),
  redis('DEL NAME', 'value', 'delete'),
  redis('subscribe NAME', 'nothing', 'listen'),
]

const publishes: Row[] = [
  ['SDK', 'queue', '', async (s) => (await s.sdk()).publish(s.name, 1)],
  ['HTTP', 'queue', '', (s) => s.post(`/publish/${s.name}`)],
  ['Kafka', 'stream', '', async (s) => (await s.kafka()).produce(s.name, ['a'])],
  sqs('sendMessage', '', { MessageBody: 'a' }),
  sns('publish', '', { Message: 'a' }),
  redis('XADD NAME MAXLEN 1 * n 1', 'stream', ''),
]

/** A protocol deletes and purges only what it has used. */
async function useByAll(s: Scene, setUp: SetUp): Promise<void> {
  if (setUp === 'stream') {
    await (await s.amqp()).assertQueue(s.name, { arguments: { 'x-queue-type': 'stream' } })
    await (await s.kafka()).call('IncrementalAlterConfigs', {
      resources: [{ resourceType: 2, resourceName: s.name, configs: [{ name: 'segment.ms', value: '1000' }] }],
    })
  } else if (setUp === 'queue') {
    await (await s.amqp()).assertQueue(s.name)
    await s.sqs().sendMessage({ QueueUrl: s.QueueUrl, MessageBody: 'job' })
  }
}

/** Also checks the user and the address of each line. */
async function linesOf(user: UserName, setUp: SetUp, call: Call): Promise<string[]> {
  const scene = sceneOf(user)
  await setUps[setUp](scene)
  if (user === 'owner') await useByAll(scene, setUp)
  auditLines.length = 0
  await call(scene).catch(() => {})
  for (const line of auditLines) expect(line).toMatchObject({ by: user, from: '127.0.0.1' })
  return auditLines.map(({ action, subject, result }) => `${action} ${subject} ${result}`.replace(scene.name, 'NAME'))
}

describe('one audit line', () => {
  it.each<Row>([
    ...changes,
    ['AMQP queue.delete', 'queue', 'deleteQueue', async (s) => (await s.amqp()).deleteQueue(s.name)],
    ['AMQP queue.delete of a stream', 'stream', 'deleteStream', async (s) => (await s.amqp()).deleteQueue(s.name)],
    redis('LREM NAME 0 job', 'queue', 'removeMessages'),
    redis('XADD NAME MAXLEN 1 * n 1', 'stream', 'trimStream'),
  ])('for %s', async (_, setUp, action, call) => {
    expect(await linesOf('owner', setUp, call)).toEqual([`${action} NAME done`])
  })

  it.each([...changes, ...groupChanges, ...uses])('for %s without the permission', async (_, setUp, action, call) => {
    expect(await linesOf('stranger', setUp, call)).toEqual([`${action} NAME Forbidden`])
  })

  it.each([...strictChanges, ...groupChanges])('for %s without the object', async (_, _setUp, action, call) => {
    expect(await linesOf('owner', 'nothing', call)).toEqual([`${action} NAME NotFound`])
  })

  it('for the declaration that changes a retention', async () => {
    const lines = await linesOf('owner', 'nothing', async (s) => {
      const stream = (await s.sdk()).stream(s.name)
      for (const count of [5, 5, 6]) await stream.declare({ retention: { count } })
    })
    expect(lines).toEqual(['declareStream NAME done'])
  })

  it("for a change that would lock out another protocol's consumers", async () => {
    expect(await linesOf('owner', 'stream', grow)).toEqual(['growStream NAME Precondition'])
  })

  it.each<Row>([
    ['queue.declare', 'list', 'configureQueue', async (s) => (await s.amqp()).assertQueue(s.name, { exclusive: true })],
    ['queue.delete', 'queue', 'deleteQueue', async (s) => (await s.amqp()).deleteQueue(s.name, { ifEmpty: true })],
    ['if-unused', 'stream', 'deleteStream', async (s) => (await s.amqp()).deleteQueue(s.name, { ifUnused: true })],
  ])('for a refused AMQP call: %s', async (_, setUp, action, call) => {
    expect(await linesOf('owner', setUp, call)).toEqual([`${action} NAME Precondition`])
  })

  it('for what only the AMQP adapter forbids', async () => {
    expect(await linesOf('owner', 'nothing', async (s) => (await s.amqp()).deleteExchange('amq.topic'))).toEqual([
      'deleteExchange amq.topic Forbidden',
    ])
    await sceneOf('owner').root.admin.addVirtualHost('shop')
    expect(await linesOf('stranger', 'nothing', (s) => s.amqp('shop'))).toEqual(['openVirtualHost shop Forbidden'])
  })

  it('for all trims of a producer, and another for a deletion in the same transaction', async () => {
    const lines = await linesOf('owner', 'nothing', (s) => {
      const transaction = s.redis().multi()
      for (let i = 1; i < 9; i++) transaction.xadd(s.name, 'MAXLEN', 1, `1-${i}`, 'n', i)
      return transaction.del(s.name).exec()
    })
    expect(lines).toEqual(['trimStream NAME done', 'deleteStream NAME done'])
  })

  it.each<Row>([...publishes, ['AMQP', 'queue', '', (s) => s.amqp()]])('for a failed login: %s', async (...row) => {
    const counted = await changesOf(/^(failed_logins)/, async () => {
      expect(await linesOf('unknown', 'nothing', row[3])).toEqual([expect.stringMatching(/^login \w+ Unauthorized$/)])
    })
    expect(counted).toEqual({ failed_logins: 1 })
  })
})

describe('no audit line', () => {
  const tag = (s: Scene, key: string) => s.sqs().tagQueue({ QueueUrl: s.QueueUrl, Tags: { [key]: 'x' } })
  const create = (s: Scene, n: string) => s.sqs().createQueue({ QueueName: s.name, tags: { n } })
  it.each<[string, SetUp, Call]>([
    ["AMQP's declaration of a Redis list", 'list', async (s) => (await s.amqp()).assertQueue(s.name)],
    ["AMQP's declaration of the SDK's queue", 'queue', async (s) => (await s.amqp()).assertQueue(s.name)],
    ["AMQP's deletion of a missing queue", 'nothing', async (s) => (await s.amqp()).deleteQueue(s.name)],
    ["AMQP's deletion of a missing exchange", 'nothing', async (s) => (await s.amqp()).deleteExchange(s.name)],
    ["SQS's concurrent creations", 'nothing', (s) => Promise.all([...'abcdef'].map((n) => create(s, n)))],
    ["SQS's concurrent changes", 'queue', (s) => Promise.all([...'abcdef'].map((key) => tag(s, key)))],
  ])('with a rejection for %s, which succeeds', async (_, setUp, call) => {
    const scene = sceneOf('owner')
    await setUps[setUp](scene)
    auditLines.length = 0
    await call(scene)
    expect(auditLines.filter(({ result }) => result !== 'done')).toEqual([])
  })

  it.each(uses)('for %s', async (_, setUp, _action, call) => {
    expect(await linesOf('owner', setUp, call)).toEqual([])
  })

  it("for deleting a value that shares a queue's name", async () => {
    const lines = await linesOf('owner', 'value', async (s) => {
      await setUps.queue(s)
      await s.redis().pipeline().del(s.name).del(s.name).exec()
    })
    expect(lines).toEqual([])
  })

  it.each(publishes)('for a rejected publish: %s', async (_, setUp, _action, call) => {
    expect(await linesOf('stranger', setUp, call)).toEqual([])
  })
})

describe('commits from outside a Kafka group', () => {
  /** Returns the lines for these commits of one connection. Each has the offsets of two partitions. */
  async function linesOfCommits(...commits: number[][]): Promise<string[]> {
    const { name, root, kafka } = sceneOf('owner')
    await root.stream(name).declare({ retention: 'forever', partitions: 2 })
    const client = await kafka()
    auditLines.length = 0
    for (const offsets of commits) {
      const partitions = offsets.map((committedOffset, partitionIndex) => ({ partitionIndex, committedOffset }))
      await client.call('OffsetCommit', {
        groupId: name,
        generationIdOrMemberEpoch: -1,
        topics: [{ name, partitions }],
      })
    }
    for (const line of auditLines) {
      expect(line).toMatchObject({ by: 'owner', from: '127.0.0.1', action: 'seekGroup', subject: name, result: 'done' })
      expect(line.level).toBe('warn')
    }
    return auditLines.map(({ detail }) => `${detail}`.replace(`stream '${name}', `, ''))
  }

  it('have no line if they move no offset', async () => {
    expect(await linesOfCommits([5], [5, 7], [5, 7])).toEqual([])
  })

  it('have one line for all moves forward, and one for each move backward', async () => {
    expect(await linesOfCommits([1, 1], [2, 1], [3, 3], [4, 2], [5, 5], [0, 5])).toEqual([
      'partition 0 from 1 to 2',
      'partition 1 from 3 to 2, and 1 more',
      'partition 0 from 5 to 0',
    ])
  })

  it('have at most 10 lines per minute for moves backward', async () => {
    const lines = await linesOfCommits(...Array.from({ length: 25 }, (_, i) => [25 - i]))
    // A slow run may reach into a second minute.
    expect([lines.length >= 10, lines.length <= 20]).toEqual([true, true])
  })
})

it.each([
  ['owner', 'LREM NAME 0 job', 'queue', 'debug'],
  ['owner', 'XADD NAME MAXLEN 1 * n 1', 'stream', 'debug'],
  ['owner', 'EXPIRE NAME 100', 'list', 'debug'],
  ['owner', 'EXPIRE NAME 0', 'list', 'warn'],
  ['owner', 'DEL NAME', 'list', 'warn'],
  ['stranger', 'LREM NAME 0 job', 'queue', 'warn'],
] as const)('the line for the %s with %s on a %s has the level %s', async (user, command, setUp, level) => {
  await linesOf(user, setUp, redis(command, setUp, '')[3])
  expect(auditLines).toMatchObject([{ level }])
})

describe('the end of a TTL', () => {
  it.each([
    ['list', 'purgeQueue'],
    ['stream', 'deleteStream'],
  ] as const)('has a line for a %s, and none for a value', async (setUp, action) => {
    const [value, scene] = [sceneOf('owner'), sceneOf('owner')]
    await Promise.all([setUps.value(value), setUps[setUp](scene)])
    auditLines.length = 0
    await scene.redis().pipeline().pexpire(value.name, 1).pexpire(scene.name, 2).exec()
    await eventually(() => auditLines.length > 1)
    expect(auditLines).toMatchObject([
      { by: 'owner', action: 'expire', level: 'debug' },
      { by: 'the cluster', action, subject: scene.name, detail: 'its TTL has ended', result: 'done', level: 'debug' },
    ])
  })

  it('of many lists has limited lines, and hides no stream', () => {
    const [lines, clock] = [[] as unknown[], { ms: 0 }]
    const ignore = () => {}
    const logger = { info: ignore, warn: ignore, error: ignore, debug: (_: string, line?: object) => lines.push(line) }
    const log = new ExpiryLog(logger, () => clock.ms)
    for (let i = 0; i < 200; i++) log.add('list', `reply-${i}`)
    log.add('stream', 'orders')
    clock.ms += 60_000
    log.add('list', 'jobs')
    expect(lines.slice(120)).toMatchObject([{ subject: 'orders' }, { subject: 'jobs', omitted: 80 }])
  })
})

describe('a session', () => {
  function session() {
    const [lines, clock] = [[] as object[], { ms: 0 }]
    return {
      lines,
      clock,
      audit: new SessionAudit(
        undefined,
        () => clock.ms,
        (line) => lines.push(line),
      ),
    }
  }
  const to = { session: 1, node: 'n1', bootId: 1, epoch: 1 }
  const purge = (subject: string) => ({ type: 'audited', to, user: 'ann', action: 'purgeQueue', subject }) as const

  it.each([
    [true, 10],
    [false, 120],
  ])('limits its rejections (routine: %s), counts the rest, and never omits a change', (isRoutine, most) => {
    const { audit, lines, clock } = session()
    for (let i = 0; i < 200; i++) audit.rejected({ action: 'any', subject: `q${i}`, isRoutine }, 'Forbidden')
    audit.applied(purge('q'))
    clock.ms += 60_000
    audit.rejected({ action: 'any', subject: 'q199', isRoutine }, 'Forbidden')
    expect(lines.slice(most)).toMatchObject([{ result: 'done' }, { subject: 'q199', omitted: 200 - most }])
  })

  it('that several connections share names the address of each call, and logs a rejection once', () => {
    const { audit, lines } = session()
    const ends = ['a', 'b'].map((subject) => audit.begin({ action: 'purgeQueue', subject, from: `host-${subject}` }))
    audit.applied({ ...purge('b'), code: 'Precondition' })
    for (const end of ends) end('Validation')
    expect(lines).toMatchObject([
      { from: 'host-b', result: 'Precondition' },
      { from: 'host-a', result: 'Validation' },
    ])
  })
})

it("A script's change of a group in memory is audited like that of a group on disk", async () => {
  const scene = sceneOf('owner')
  const [client, stream] = [scene.redis(), `rq:results:${scene.name}`]
  await client.xgroup('CREATE', stream, 'workers', '$', 'MKSTREAM')
  auditLines.length = 0
  await client.eval("redis.call('XGROUP', 'DESTROY', KEYS[1], 'workers')", 1, stream)
  const change = { action: 'deleteConsumerGroup', subject: 'workers', detail: `stream '${stream}'`, result: 'done' }
  expect(auditLines).toMatchObject([{ by: 'owner', from: '127.0.0.1', ...change }])
})
