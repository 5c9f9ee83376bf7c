/** Steps for topics and their configs. */
import { settings } from '../../../node/adapters/kafka/topics/settings.ts'
import type { Random } from '../../support/random.ts'
import type { Side } from './side.ts'
import { kind, rarely, type Step, show, some, TOPICS } from './step.ts'

const TOPIC_RESOURCE = 2
const TOPIC_SOURCE = 1
const TIMEOUT_MS = 60_000

type Config = readonly [name: string, value: string | null]

/** No retention is so short that it would remove a record. */
const effective: Readonly<Record<string, readonly (string | null)[]>> = {
  'cleanup.policy': ['delete', 'compact', 'compact,delete', 'delete, compact', 'delete,delete', '', 'Delete', 'x'],
  'retention.ms': ['-1', '-2', '864000000', ' 864000000', '+864000000', '1.5', '', '9223372036854775808', null],
  'retention.bytes': ['-1', '-5', '1000000000', '9223372036854775807', 'x'],
  'max.message.bytes': ['200', '1000', '0', '-1', '2147483648'],
  'message.timestamp.type': ['CreateTime', 'LogAppendTime', 'logappendtime'],
  'message.timestamp.before.max.ms': ['3600000', '-1'],
  'message.timestamp.after.max.ms': ['0', '9223372036854775807'],
  'no.such.config': ['1'],
}
const VALUES = ['-2', '-1', '0', '1', '4', '18', '23', '0.5', '2000000', 'TRUE', 'false', 'x', '', '*', '0:1']
const stored = Object.keys(settings).filter((name) => !(name in effective))

function drawConfig(random: Random): Config {
  if (random.chance(0.4)) {
    const [name, value] = [random.pick(stored), random.pick(VALUES)]
    // No cleaner may run during a sequence. compaction.test.ts compares the cleaners.
    const startsCleaner = ['segment.ms', 'max.compaction.lag.ms'].includes(name) && Number(value) >= 1
    return [name, startsCleaner ? '2000000' : value]
  }
  const name = random.pick(Object.keys(effective))
  return [name, random.pick(effective[name]!)]
}

/** The drawn values of `min.insync.replicas` that exceed the majority of three nodes. */
export const ABOVE_MAJORITY = VALUES.filter((value) => Number(value) > 2).map((value) => ({
  name: 'min.insync.replicas',
  value,
}))

export function exceedsMajority(step: Step): boolean {
  const { configs = [] } = createTopic.argsOf(step) ?? alterConfigs.argsOf(step) ?? changeConfigs.argsOf(step) ?? {}
  return configs.some(([name, value]) => ABOVE_MAJORITY.some((each) => each.name === name && each.value === value))
}

function drawTopic(random: Random): string {
  return rarely(random, random.pick(TOPICS), '', 'x y', 'x'.repeat(249))
}

function configsOf(configs: readonly Config[]) {
  return configs.map(([name, value]) => ({ name, value }))
}

function resourceOf(side: Side, topic: string) {
  return { resourceType: TOPIC_RESOURCE, resourceName: side.name(topic) }
}

/** Only the configs that were set: the defaults are compared by a test of their own. */
function ownConfigs(configs: readonly { name: string; value: string | null; configSource: number }[] | null) {
  const own = (configs ?? []).filter(({ configSource }) => configSource === TOPIC_SOURCE)
  // Kafka spells a value as it was given in one response, and as Java prints it in another.
  const plain = (value: string | null) => value?.toLowerCase().replaceAll(/[ +]|\.0$/g, '')
  return Object.fromEntries(own.map(({ name, value }) => [name, plain(value)]))
}

export async function policyOf(side: Side, topic: string): Promise<string> {
  const resources = [{ ...resourceOf(side, topic), configurationKeys: ['cleanup.policy'] }]
  return (await side.call('DescribeConfigs', { resources })).results[0]!.configs[0]?.value ?? ''
}

async function settled<T>(side: Side, errorCode: number, answer: T): Promise<T | number> {
  if (errorCode !== 0) return errorCode
  await side.settle()
  return answer
}

/** The defaults and the types of all configs, and the error for each value that can be drawn. */
export async function surveyConfigs(side: Side) {
  const drawn = Object.keys(settings).flatMap((name) =>
    [...VALUES, ...(effective[name] ?? [])].map((value) => ({ name, value })),
  )
  const topics = drawn.map((config, i) => ({
    name: side.name(`${i}`),
    numPartitions: 1,
    replicationFactor: 1,
    configs: [config],
  }))
  const checked = await side.call('CreateTopics', { topics, validateOnly: true })
  const errors = checked.topics.map(({ name, errorCode }) => [show(drawn[Number(side.short(name))]), errorCode])
  await (await side.client()).createTopic(side.name('a'))
  await side.settle()
  const { results } = await side.call('DescribeConfigs', {
    resources: [{ ...resourceOf(side, 'a'), configurationKeys: null }],
  })
  const defaults = results[0]!.configs.map(({ name, value, configType }) => [name, `${configType} ${value}`])
  return Object.fromEntries([...errors, ...defaults]) as Record<string, unknown>
}

export const createTopic = kind(
  'CreateTopics',
  (random) => ({
    topic: drawTopic(random),
    partitions: rarely(random, random.pick([1, 2]), -1, 0, -2) as number,
    replicas: rarely(random, random.pick([1, -1]), 0, -2) as number,
    assigned: rarely(random, undefined, [0], [1, 0], [1], [0, 0]) as readonly number[] | undefined,
    configs: random.chance(0.5) ? some(random, 2, () => drawConfig(random)) : [],
    validateOnly: rarely(random, undefined, true),
    twice: random.chance(0.03) || undefined,
  }),
  async (side, { topic, partitions, replicas, assigned = [], configs, validateOnly = false, twice }, version) => {
    const one = {
      name: side.name(topic),
      numPartitions: assigned.length > 0 && replicas === -1 ? -1 : partitions,
      replicationFactor: replicas,
      assignments: assigned.map((partitionIndex) => ({ partitionIndex, brokerIds: [1] })),
      configs: configsOf(configs),
    }
    const request = { topics: twice ? [one, one] : [one], validateOnly }
    const made = (await side.call('CreateTopics', request, version)).topics[0]!
    return await settled(side, made.errorCode, { partitions: made.numPartitions, configs: ownConfigs(made.configs) })
  },
)

export const deleteTopic = kind(
  'DeleteTopics',
  (random) => ({
    topic: drawTopic(random),
    byId: rarely(random, undefined, true),
    twice: rarely(random, undefined, true),
  }),
  async (side, { topic, byId, twice }, version) => {
    const name = side.name(topic)
    const { topics } = await side.call('Metadata', { topics: [{ name }], allowAutoTopicCreation: false })
    const topicId = topics[0]!.errorCode === 0 ? topics[0]!.topicId : '1'.repeat(32)
    const names = twice ? [name, name] : [name]
    const request = {
      topicNames: names,
      topics: names.map(() => (byId ? { topicId } : { name })),
      timeoutMs: TIMEOUT_MS,
    }
    return await settled(side, (await side.call('DeleteTopics', request, version)).responses[0]!.errorCode, 0)
  },
)

export const createPartitions = kind(
  'CreatePartitions',
  (random) => ({
    topic: drawTopic(random),
    count: random.pick([-1, 1, 2, 3, 3]),
    assigned: rarely(random, undefined, 0, 1, 2),
    validateOnly: rarely(random, undefined, true),
  }),
  async (side, { topic, count, assigned, validateOnly = false }, version) => {
    const assignments = assigned === undefined ? null : Array.from({ length: assigned }, () => ({ brokerIds: [1] }))
    const request = { topics: [{ name: side.name(topic), count, assignments }], validateOnly, timeoutMs: TIMEOUT_MS }
    return await settled(side, (await side.call('CreatePartitions', request, version)).results[0]!.errorCode, 0)
  },
)

/** Kafka creates a topic after its answer, so the request is repeated as a client does. */
export const metadata = kind(
  'Metadata',
  (random) => ({ topic: drawTopic(random), mayCreate: random.chance(0.3) }),
  async (side, { topic, mayCreate }, version) => {
    const request = { topics: [{ name: side.name(topic) }], allowAutoTopicCreation: mayCreate }
    const ask = async () => (await side.call('Metadata', request, version)).topics[0]!
    let found = await ask()
    for (let tries = 0; (mayCreate || version < 4) && [3, 5].includes(found.errorCode) && tries < 20; tries++) {
      await side.settle()
      found = await ask()
      if (found.errorCode === 0) await side.settle()
    }
    return found.errorCode || found.partitions.map((each) => [each.partitionIndex, each.errorCode]).sort()
  },
)

export const describeConfigs = kind(
  'DescribeConfigs',
  (random) => ({ topic: drawTopic(random), keys: rarely(random, null, [], ['retention.ms', 'cleanup.policy', 'x']) }),
  async (side, { topic, keys }, version) => {
    const resources = [{ ...resourceOf(side, topic), configurationKeys: keys }]
    const { errorCode, configs } = (await side.call('DescribeConfigs', { resources }, version)).results[0]!
    return errorCode || ownConfigs(configs)
  },
)

export const alterConfigs = kind(
  'AlterConfigs',
  (random) => ({
    topic: drawTopic(random),
    configs: some(random, 2, () => drawConfig(random)),
    validateOnly: rarely(random, undefined, true),
  }),
  async (side, { topic, configs, validateOnly = false }, version) => {
    const request = { resources: [{ ...resourceOf(side, topic), configs: configsOf(configs) }], validateOnly }
    return await settled(side, (await side.call('AlterConfigs', request, version)).responses[0]!.errorCode, 0)
  },
)

const OPERATIONS = ['set', 'delete', 'append', 'subtract'] as const

export const changeConfigs = kind(
  'IncrementalAlterConfigs',
  (random) => ({
    topic: drawTopic(random),
    operation: random.chance(0.6) ? OPERATIONS[0] : random.pick(OPERATIONS),
    configs: some(random, 2, () => drawConfig(random)),
    validateOnly: rarely(random, undefined, true),
  }),
  async (side, { topic, operation, configs: given, validateOnly = false }, version) => {
    const configOperation = OPERATIONS.indexOf(operation)
    const configs = configsOf(given).map((each) => ({ ...each, configOperation }))
    const request = { resources: [{ ...resourceOf(side, topic), configs }], validateOnly }
    const { responses } = await side.call('IncrementalAlterConfigs', request, version)
    return await settled(side, responses[0]!.errorCode, 0)
  },
)
