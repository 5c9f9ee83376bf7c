/** DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Only the configs of topics can be changed. */
import { MeshError } from '../../../../wire/errors.ts'
import { attempt, Code, KafkaError, type Translation } from '../errors.ts'
import { withRepeats } from '../repeats.ts'
import { audited } from '../reporting.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { brokerConfigs } from './broker-configs.ts'
import { findStream, permittedName } from './names.ts'
import {
  type Configs,
  ConfigType,
  checkedConfig,
  checkReplicas,
  configOf,
  configsOf,
  consistent,
  defaultsOf,
  effectiveConfigsOf,
  foreignConfigsOf,
  isForeign,
  listOf,
  settings,
  streamSettingsOf,
} from './settings.ts'

const Resource = { topic: 2, broker: 4, brokerLogger: 8, clientMetrics: 16, group: 32 } as const
const Source = { topic: 1, initial: 5 } as const
const Change = { set: 0, delete: 1, append: 2, subtract: 3 } as const

const translation: Translation = {
  Forbidden: Code.topicAuthorizationFailed,
  NotFound: Code.unknownTopicOrPartition,
  Precondition: Code.invalidConfig,
  Validation: Code.invalidConfig,
}

interface Named {
  readonly resourceType: number
  readonly resourceName: string
}

interface GivenConfig {
  readonly name: string
  readonly value: string | null
  readonly configOperation?: number
}

/** Validates and normalizes the configs of a request. Throws KafkaError. */
export function checkedConfigs(given: readonly GivenConfig[]): Configs {
  return consistent(Object.fromEntries(given.map(({ name, value }) => [name, checkedConfig(name, value)])))
}

export function describedConfigs(configs: Configs, withSynonyms = false) {
  return Object.entries(settings).map(([name, { type, initial }]) => {
    const own = name in configs ? [{ name, value: configs[name], source: Source.topic }] : []
    const all = [...own, { name, value: initial, source: Source.initial }]
    const [{ value, source }] = all as [(typeof all)[number]]
    return {
      name,
      value,
      configSource: source,
      configType: ConfigType[type],
      synonyms: withSynonyms ? all : [],
      documentation: null,
    }
  })
}

export const describeConfigs: Handler<'DescribeConfigs'> = async ({ resources, includeSynonyms }, context) => {
  // A resource that is named several times is described once, with all its configs.
  const distinct = withRepeats(resources, keyOf).map(([each, isRepeated]) =>
    isRepeated ? { ...each, configurationKeys: null } : each,
  )
  const results = await forEachResource(distinct, async ({ resourceType, resourceName, configurationKeys: keys }) => {
    const isWanted = ({ name }: { name: string }) => keys === null || keys.length === 0 || keys.includes(name)
    if (resourceType === Resource.broker)
      return { configs: brokerConfigs(context, resourceName, includeSynonyms).filter(isWanted) }
    if (resourceType !== Resource.topic) return {}
    permittedName(context, resourceName, Code.invalidTopic)
    await context.catchUp()
    const configs = effectiveConfigsOf(await findStream(context, resourceName), context.host.cluster.otherVoters)
    const all = describedConfigs(configs, includeSynonyms)
    return { configs: all.filter(isWanted) }
  })
  return { results }
}

/** AlterConfigs replaces all configs that Kafka's clients have set: it resets those that the request does not name. */
export const alterConfigs: Handler<'AlterConfigs'> = async ({ resources, validateOnly }, context) => ({
  responses: await forEachAltered(context, resources, (each) =>
    alter(context, each, validateOnly, () => checkedConfigs(each.configs)),
  ),
})

export const incrementalAlterConfigs: Handler<'IncrementalAlterConfigs'> = async (
  { resources, validateOnly },
  context,
) => ({
  responses: await forEachAltered(context, resources, (each) =>
    alter(context, each, validateOnly, (configs) => consistent(each.configs.reduce(changed, configs))),
  ),
})

function changed(configs: Configs, { name, value, configOperation }: GivenConfig): Configs {
  if (configOperation === Change.set) return { ...configs, [name]: checkedConfig(name, value) }
  if (configOperation === Change.delete)
    return Object.fromEntries(Object.entries(configs).filter(([each]) => each !== name))
  if (configOperation !== Change.append && configOperation !== Change.subtract) {
    throw new KafkaError(Code.invalidRequest, `there is no operation ${configOperation} on configs`)
  }
  const words = listOf(configOperation === Change.append ? checkedConfig(name, value) : (value ?? ''))
  if (settings[name]?.type !== 'list') throw new KafkaError(Code.invalidConfig, `the topic config '${name}' is no list`)
  const before = listOf(configOf(configs, name))
  const after =
    configOperation === Change.append ? [...before, ...words] : before.filter((word) => !words.includes(word))
  return { ...configs, [name]: [...new Set(after)].join(',') }
}

async function alter(
  context: RequestContext,
  { resourceType, resourceName, configs }: Named & { readonly configs: readonly GivenConfig[] },
  validateOnly: boolean,
  change: (configs: Configs) => Configs,
): Promise<object> {
  if (resourceType !== Resource.topic)
    throw new KafkaError(Code.invalidRequest, 'only the configs of topics can be changed')
  if (new Set(configs.map(({ name }) => name)).size < configs.length) {
    throw new KafkaError(Code.invalidRequest, 'the request names a config twice')
  }
  if (configs.some(({ value, configOperation }) => value === null && configOperation !== Change.delete)) {
    throw new KafkaError(Code.invalidRequest, 'only a config that is deleted can be null')
  }
  if (resourceName === '') throw new KafkaError(Code.invalidRequest, 'topics have no default configs to change')
  permittedName(context, resourceName, Code.invalidTopic)
  // The changes are first validated against empty configs, since Kafka reports an invalid config before a missing
  // topic.
  change({})
  const isSet = (name: string) => configs.some((each) => each.name === name && each.configOperation !== Change.delete)
  await context.catchUp()
  for (;;) {
    const stream = await findStream(context, resourceName)
    // Apply the change to the topic's own retention, and not to the retention in effect. Otherwise a limit from a
    // policy would be stored in the topic.
    const kept = Object.fromEntries(Object.entries(foreignConfigsOf(stream)).filter(([name]) => !isSet(name)))
    const own = Object.fromEntries(Object.entries(change(configsOf(stream))).filter(([name]) => !(name in kept)))
    // Kafka's default of seven days is only for the topics that Kafka has created.
    const changedConfigs = { ...(isForeign(stream) && { 'retention.ms': '-1' }), ...own, ...kept }
    checkReplicas(changedConfigs, context.host.cluster.otherVoters, configsOf(stream))
    const wanted = { ...streamSettingsOf(changedConfigs), defaults: defaultsOf(changedConfigs) }
    const { count } = stream.retention
    const retention = { ...wanted.retention, ...(count && { count }) }
    const command = {
      type: 'configureStream',
      stream: stream.name,
      formerConfig: stream.config,
      validateOnly,
      ...wanted,
      retention,
      config: streamSettingsOf(own).config,
    } as const
    try {
      await context.raw.command(command)
      return {}
    } catch (error) {
      // After a Conflict, retry: a concurrent change came first, and the replica has applied it by now.
      if (!(error instanceof MeshError) || error.code !== 'Conflict') throw error
    }
  }
}

function keyOf({ resourceType, resourceName }: Named): string {
  return `${resourceType} ${resourceName}`
}

/** A resource that is named twice is not changed, and each occurrence gets an error. */
function forEachAltered<Item extends Named>(
  context: RequestContext,
  resources: readonly Item[],
  work: (resource: Item) => Promise<object>,
) {
  const repeated = new Set(
    withRepeats(resources, keyOf).flatMap(([each, isRepeated]) => (isRepeated ? keyOf(each) : [])),
  )
  return forEachResource(resources, (resource) => {
    if (repeated.has(keyOf(resource))) throw new KafkaError(Code.invalidRequest, 'the request names the resource twice')
    return audited(context, resource.resourceName, work(resource))
  })
}

function forEachResource<Item extends Named, Result>(
  resources: readonly Item[],
  work: (resource: Item) => Promise<Result>,
) {
  const answer = async (resource: Item) => {
    const { resourceType, resourceName } = resource
    const unknown = {
      errorCode: Code.invalidRequest,
      errorMessage: `there are no resources of the type ${resourceType}`,
    }
    const isKnown = Object.values<number>(Resource).includes(resourceType)
    return { resourceType, resourceName, ...(isKnown ? await attempt(() => work(resource), translation) : unknown) }
  }
  return Promise.all(resources.map(answer))
}
