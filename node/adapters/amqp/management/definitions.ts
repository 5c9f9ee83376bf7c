/** The routes that export and import definitions in RabbitMQ's format. */

import type { Definitions } from '../../../../client/index.ts'
import { builtInExchanges, type ExchangeSettings, type ExchangeSource } from '../../../../wire/model/exchange.ts'
import { finePermissions } from '../../../../wire/model/permissions/types.ts'
import type { AmqpDeclaration, QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { allOf, type Namespace, prefixOf } from '../../../../wire/model/virtual-host.ts'
import { type Omission, readRabbitFile, translate } from '../definitions/translate.ts'
import { RABBITMQ_VERSION } from '../server-properties.ts'
import { type Binding, rowsOf, topicBindings } from './bindings.ts'
import { allHosts, type Call, hostNamed, hostOf, one, type Reply, stored } from './call.ts'
import { exchangeRow } from './exchanges.ts'
import { withAdditions } from './permission-mapping.ts'
import { change, grantEverything, permissionRows } from './permissions.ts'
import { policyRow } from './policies.ts'
import { userRow } from './users.ts'

/** Exports what RabbitMQ's format can express. The queues, streams and topics of other protocols are left out. */
export async function exportDefinitions(call: Call, vhost?: string): Promise<Reply> {
  const only = vhost === undefined ? undefined : hostNamed(call, vhost)
  const all = await call.client.admin.exportDefinitions()
  const sections = sectionsOf(call, all, only)
  const versions = { rabbit_version: RABBITMQ_VERSION, rabbitmq_version: RABBITMQ_VERSION, product_name: 'meshmq' }
  const metadata = new Map(
    all.virtualHostMetadata?.map(({ name, defaultQueueType, ...others }) => [
      name,
      { ...others, default_queue_type: defaultQueueType },
    ]),
  )
  if (only !== undefined) {
    // Leave `vhost` out of the items, since the export of a single virtual host can be imported into any other host.
    const anywhere = Object.entries(sections).map(([name, rows]) => [
      name,
      rows.map((row) => ({ ...row, vhost: undefined })),
    ])
    return one({
      ...versions,
      original_vhost_name: vhost,
      metadata: metadata.get(only.name),
      ...Object.fromEntries(anywhere),
    })
  }
  const { users = [] } = all
  return one({
    ...versions,
    users: users.map((user) => userRow({ ...user, hasPassword: Boolean(user.password) })),
    vhosts: allHosts(call).map(({ name }) => ({ name, metadata: metadata.get(name) })),
    permissions: [...permissionRows(users, allHosts(call))],
    topic_permissions: [],
    global_parameters: [{ name: 'cluster_name', value: call.services.config.clusterName }],
    ...sections,
  })
}

/** Imports as `meshmq definitions import` does. If something was left out, the response lists it. */
export async function importDefinitions(call: Call, vhost?: string): Promise<Reply> {
  if (vhost !== undefined) hostNamed(call, vhost)
  return stored(true, await importFile(call, call.body, vhost))
}

/** Imports definitions in RabbitMQ's format, and returns what was left out. */
export async function importFile(call: Call, json: Call['body'], vhost?: string): Promise<readonly Omission[]> {
  const { admin } = call.client
  const file = readRabbitFile(json, vhost)
  const translateFor = (current: Definitions, users = file.users) =>
    translate({ ...file, users }, current, call.services.access.isOpen, { counter: { steps: 0 }, closesNewHosts: true })
  const current = await admin.exportDefinitions()
  const { definitions: translated, omissions } = await translateFor(current)
  const added = translated.virtualHosts.filter((name) => !current.virtualHosts?.includes(name))
  await dryRun(call, translated, added)
  // Update the existing non-admin users before adding the virtual hosts. Otherwise an interrupted import could leave
  // their old permissions granting access to a new host.
  const others = current.users?.filter(({ rights }) => !rights?.admin)
  await addPatterns(call, others, translated.users)
  const known = new Set(current.users?.map(({ user }) => user))
  await call.raw.importDefinitions({ ...translated, users: translated.users.filter(({ user }) => !known.has(user)) })
  if (added.length === 0) return omissions
  // The new virtual hosts now exist. Adjust the permission patterns of the remaining users to them: admins, and users
  // who were granted wildcards during the import.
  const isImported = (name: string) => !known.has(name) && translated.users.some(({ user }) => user === name)
  const users = (await admin.exportDefinitions()).users?.filter(({ user }) => !isImported(user)) ?? []
  await addPatterns(call, users, (await translateFor({ ...current, users }, [])).definitions.users)
  // Grant the caller all permissions in the added virtual hosts, so that the caller can repeat the import.
  if (call.user !== '') for (const name of added) await grantEverything(call, hostNamed(call, name), call.user)
  return omissions
}

/**
 * Checks an import with a dry run. The caller, an admin, needs permissions to create objects in the virtual hosts that
 * the import adds. Missing permissions are granted first, and revoked again if the dry run fails.
 */
async function dryRun(call: Call, definitions: Definitions, added: readonly string[]): Promise<void> {
  const { client, services, raw, user } = call
  const patterns = added.map((name) => allOf(prefixOf(name)))
  const missing = ([...finePermissions, 'publish'] as const)
    .map((list) => [list, patterns.filter((each) => !services.may(raw.session, list, each))] as const)
    .filter(([, lacked]) => lacked.length > 0)
  if (missing.length === 0) return await client.admin.importDefinitions(definitions, { dryRun: true })
  await change(call, user, (current) => withAdditions(current, {}, { rights: Object.fromEntries(missing) }))
  try {
    await client.admin.importDefinitions(definitions, { dryRun: true })
  } catch (error) {
    await change(call, user, ({ rights, denied = {} }) => {
      const kept = missing.map(([list, lacked]) => [
        list,
        (rights[list] ?? []).filter((each) => !lacked.includes(each)),
      ])
      return { rights: { ...rights, ...Object.fromEntries(kept) }, denied }
    })
    throw error
  }
}

/**
 * Gives existing users the patterns that the import adds for new virtual hosts. Only the additions are applied: tools
 * send many requests at once, so replacing a user's whole lists would undo concurrent changes.
 */
async function addPatterns(call: Call, before: Definitions['users'], after: Definitions['users']): Promise<void> {
  const wanted = new Map(after?.map((each) => [each.user, each]))
  for (const previous of before ?? []) {
    const changed = wanted.get(previous.user)
    if (changed !== undefined) await change(call, previous.user, (user) => withAdditions(user, previous, changed))
  }
}

/** Returns the exported sections whose items belong to virtual hosts. */
function sectionsOf(call: Call, all: Definitions, only: Namespace | undefined): Record<string, object[]> {
  const isIncluded = (name: string) => only?.contains(name) ?? true
  const queues = [
    ...(all.queues ?? []).map((each) => ({ ...each, name: each.queue, amqp: (each.settings as QueueSettings).amqp })),
    ...(all.streams ?? []).map((each) => ({ ...each, name: each.stream, amqp: each.amqp })),
  ].filter(({ name, amqp }) => amqp !== undefined && isIncluded(name))
  const foreign = new Set(all.exchanges?.filter(({ protocol }) => protocol).map(({ exchange }) => exchange))
  const exchanges = (all.exchanges ?? []).filter(({ exchange }) => !foreign.has(exchange) && isIncluded(exchange))
  const bindingsTo = (type: Binding['type'], destination: string, sources: readonly ExchangeSource[] = []) =>
    sources.filter(({ exchange }) => !foreign.has(exchange)).map((source) => ({ ...source, type, destination }))
  const bindings = [
    ...queues.flatMap(({ name, bindings, boundTo }) => [
      ...topicBindings(name, bindings),
      ...bindingsTo('queue', name, boundTo),
    ]),
    ...exchanges.flatMap(({ exchange, boundTo }) => bindingsTo('exchange', exchange, boundTo)),
  ]
  const policies = (all.policies ?? []).filter(({ virtualHost }) => only === undefined || virtualHost === only.name)
  return {
    parameters: policies
      .filter(({ operator }) => operator)
      .map(policyRow)
      .map(({ vhost, name, ...value }) => ({ vhost, component: 'operator_policy', name, value })),
    policies: policies.filter(({ operator }) => !operator).map(policyRow),
    queues: queues.map(({ name, amqp }) => queueRow(hostOf(call, name), name, amqp!)),
    exchanges: exchanges
      .filter(({ exchange }) => !Object.hasOwn(builtInExchanges, hostOf(call, exchange).localName(exchange)))
      .map((each) => exchangeRow(hostOf(call, each.exchange), each as ExchangeSettings & { exchange: string })),
    bindings: [...rowsOf(call, bindings, only)].map((row) => ({ ...row, properties_key: undefined })),
  }
}

function queueRow(host: Namespace, name: string, declaration: AmqpDeclaration): object {
  const { durable = true, autoDelete = false, hasDefaultType: _, ...table } = declaration
  return { name: host.localName(name), vhost: host.name, durable, auto_delete: autoDelete, arguments: table }
}
