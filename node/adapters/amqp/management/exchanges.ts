/** The routes below `/api/exchanges`, except those for bindings. */
import type { Exchange } from '../../../../client/index.ts'
import type { ExchangeSettings } from '../../../../wire/model/exchange.ts'
import { DEFAULT_EXCHANGE_NAME, type Namespace } from '../../../../wire/model/virtual-host.ts'
import { exchangeSchema } from '../definitions/file.ts'
import { declarationOf, hashedProperties } from '../mapping/exchange-arguments.ts'
import { Exchanges } from '../methods/exchanges.ts'
import { bodyOf, type Call, hostNamed, hostOf, list, missing, NO_CONTENT, one, type Reply, stored } from './call.ts'

type Described = ExchangeSettings & Pick<Exchange, 'exchange' | 'policies'>

export function exchangesOf(call: Call, vhost: string): Exchanges {
  const { publicFacts, auditOf } = call.services
  return new Exchanges(hostNamed(call, vhost), call.raw, publicFacts, auditOf)
}

/** In URL paths, the default exchange is `amq.default`. */
export function exchangeIn(segment: string): string {
  return segment === DEFAULT_EXCHANGE_NAME ? '' : segment
}

export async function listExchanges(call: Call, vhost?: string): Promise<Reply> {
  if (vhost !== undefined) hostNamed(call, vhost)
  const byHost = new Map<string, object[]>()
  for (const exchange of await call.client.admin.exchanges()) {
    const host = hostOf(call, exchange.exchange)
    if (vhost !== undefined && host.name !== vhost) continue
    byHost.getOrInsertComputed(host.name, () => [defaultExchangeRow(host)]).push(exchangeRow(host, exchange))
  }
  return list([...byHost.keys()].sort().flatMap((name) => byHost.get(name)!))
}

export async function showExchange(call: Call, vhost: string, name: string): Promise<Reply> {
  const host = hostNamed(call, vhost)
  if (exchangeIn(name) === '') return one(defaultExchangeRow(host))
  const exchange = await call.raw.query('exchange', { name: host.fullName(name), consistent: true })
  return one(exchangeRow(host, exchange))
}

export async function putExchange(call: Call, vhost: string, name: string): Promise<Reply> {
  const { auto_delete: autoDelete, type, durable, internal, arguments: table } = bodyOf(call, exchangeSchema, { name })
  const hasExisted = exists(call, vhost, name)
  const flags = { durable, autoDelete, internal, passive: false, noWait: false }
  await exchangesOf(call, vhost).declare({ exchange: exchangeIn(name), type, ...flags, arguments: table })
  return stored(hasExisted)
}

export async function deleteExchange(call: Call, vhost: string, name: string): Promise<Reply> {
  const hasExisted = exists(call, vhost, name)
  const ifUnused = call.query.get('if-unused') === 'true'
  // Attempt the deletion even if the exchange is missing, so that a missing permission is reported before a 404.
  await exchangesOf(call, vhost).delete({ exchange: exchangeIn(name), ifUnused, noWait: false })
  if (!hasExisted) throw missing()
  return NO_CONTENT
}

/** Describes an exchange as RabbitMQ does. Its arguments are the declared ones, without what a policy sets. */
export function exchangeRow(host: Namespace, { alternate, policies, ...settings }: Described): object {
  const declared = alternate === undefined || policies?.setBy.alternate ? settings : { ...settings, alternate }
  const { type, durable, autoDelete, internal, arguments: table } = declarationOf(host, declared)
  const { hashHeader } = settings
  const property = hashedProperties.find(({ header }) => header === hashHeader)?.argument
  const hashing = property === undefined ? hashHeader && { 'hash-header': hashHeader } : { 'hash-property': property }
  return {
    name: host.localExchange(settings.exchange),
    vhost: host.name,
    type,
    durable,
    auto_delete: autoDelete,
    internal,
    arguments: { ...table, ...hashing },
    ...(policies?.policy !== undefined && { policy: policies.policy }),
  }
}

function defaultExchangeRow(host: Namespace): object {
  return exchangeRow(host, { exchange: host.defaultExchange, kind: 'direct' })
}

function exists(call: Call, vhost: string, name: string): boolean {
  return call.services.publicFacts.exchangeSettings(hostNamed(call, vhost).fullName(name)) !== undefined
}
