/** The routes that export and import definitions in RabbitMQ's format. */

import type { Definitions } from '../../../../client/index.ts'
import { builtInExchanges, type ExchangeSettings, type ExchangeSource } from '../../../../wire/model/exchange.ts'
import { type Permissions, permissionsText } from '../../../../wire/model/permissions.ts'
import type { AmqpDeclaration, QueueSettings } from '../../../../wire/model/queue-settings.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { type Omission, readRabbitFile, translate } from '../definitions/translate.ts'
import { RABBITMQ_VERSION } from '../server-properties.ts'
import { type Binding, rowsOf, topicBindings } from './bindings.ts'
import { allHosts, type Call, hostNamed, hostOf, one, type Reply, stored } from './call.ts'
import { exchangeRow } from './exchanges.ts'
import { permissionRows } from './permissions.ts'
import { policyRow } from './policies.ts'
import { userRow } from './users.ts'

/** Exports what RabbitMQ's format can express. The queues, streams and topics of other protocols are left out. */
export async function exportDefinitions(call: Call, vhost?: string): Promise<Reply> {
  const only = vhost === undefined ? undefined : hostNamed(call, vhost)
  const all = await call.client.admin.exportDefinitions()
  const sections = sectionsOf(call, all, only)
  const versions = { rabbit_version: RABBITMQ_VERSION, rabbitmq_version: RABBITMQ_VERSION, product_name: 'meshmq' }
  if (only !== undefined) {
    // The export of one virtual host can be imported into any other, so its items do not name it.
    const anywhere = Object.entries(sections).map(([name, rows]) => [
      name,
      rows.map((row) => ({ ...row, vhost: undefined })),
    ])
    return one({ ...versions, original_vhost_name: vhost, ...Object.fromEntries(anywhere) })
  }
  const { users = [] } = all
  return one({
    ...versions,
    users: users.map((user) => userRow({ ...user, hasPassword: Boolean(user.password) })),
    vhosts: allHosts(call).map(({ name }) => ({ name })),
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
export async function importFile(
  { client, services }: Call,
  json: Call['body'],
  vhost?: string,
): Promise<readonly Omission[]> {
  const current = await client.admin.exportDefinitions()
  const { definitions: translated, omissions } = await translate(
    readRabbitFile(json, vhost),
    current,
    services.access.isOpen,
    {
      steps: 0,
    },
  )
  // Users whose permissions stay as they are would only fill the audit log.
  const textOf = ({ rights = {}, denied = {} }: Partial<Permissions>) => permissionsText({ rights, denied })
  const before = new Map(current.users?.map((each) => [each.user, textOf(each)]))
  const definitions = {
    ...translated,
    users: translated.users.filter((each) => before.get(each.user) !== textOf(each)),
  }
  await client.admin.importDefinitions(definitions, { dryRun: true })
  // Existing users who are not admins are updated first. If the import is interrupted, their previous permissions then
  // do not give them access to a new virtual host.
  const others = new Set(current.users?.filter(({ rights }) => !rights?.admin).map(({ user }) => user))
  const users = definitions.users.filter(({ user }) => others.has(user))
  if (users.length > 0) await client.admin.importDefinitions({ users })
  await client.admin.importDefinitions(definitions)
  return omissions
}

/** Returns the sections of the file whose items belong to a virtual host: those of `only`, or else of all. */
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
