/** Converts between `exchange.declare` and the cluster's exchange settings. */
import type { ExchangeKind, ExchangeSettings } from '../../../../wire/model/exchange.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Methods, Table } from '../codec/types.ts'
import { inequivalent, named } from '../errors.ts'

export type ExchangeDeclaration = Pick<
  Methods['exchange.declare'],
  'type' | 'durable' | 'autoDelete' | 'internal' | 'arguments'
>

const DELAYED = 'x-delayed-message'

const kinds: ReadonlyMap<unknown, ExchangeKind> = new Map([
  ['direct', 'direct'],
  ['fanout', 'fanout'],
  ['topic', 'topic'],
  ['headers', 'headers'],
  ['x-consistent-hash', 'consistent-hash'],
])

/**
 * The message properties that a consistent-hash exchange can hash (its argument `hash-property`). The cluster hashes
 * only headers, so the adapter adds such a property to the headers for routing, under the name in `header`. The stored
 * message does not get that header.
 */
export const hashedProperties = [
  { argument: 'message_id', property: 'messageId', header: 'x-property-message-id' },
  { argument: 'correlation_id', property: 'correlationId', header: 'x-property-correlation-id' },
  { argument: 'timestamp', property: 'timestamp', header: 'x-property-timestamp' },
] as const

/** Throws AmqpError 406 for an unknown type or an invalid argument. Unknown arguments are ignored. */
export function readExchange(host: Namespace, exchange: string, declaration: ExchangeDeclaration): ExchangeSettings {
  const { type, durable, autoDelete, internal, arguments: table } = declaration
  const invalid = (argument: string, problem: string) =>
    new AmqpError(406, `invalid arg '${argument}' for ${named(host, 'exchange', exchange)}: ${problem}`)
  const text = (argument: string): string | undefined => {
    const value = table[argument]
    if (value === undefined || typeof value === 'string') return value
    throw invalid(argument, 'it must be a string')
  }
  const delayed = type === DELAYED
  const kind = kinds.get(delayed ? table['x-delayed-type'] : type)
  if (kind === undefined) {
    if (!delayed) throw new AmqpError(406, `unknown exchange type '${type}'`)
    throw new AmqpError(406, "Invalid argument, 'x-delayed-type' must be an existing exchange type")
  }
  // As in RabbitMQ, the empty name means no alternate exchange, and not the default exchange.
  const alternate = text('alternate-exchange') || undefined
  const settings = {
    ...{ kind, durable, autoDelete, internal },
    ...(alternate !== undefined && { alternate: host.fullName(alternate) }),
    ...(delayed && { delayed }),
  }
  if (kind !== 'consistent-hash') return settings
  const [header, property] = [text('hash-header'), text('hash-property')]
  if (property === undefined) return header === undefined ? settings : { ...settings, hashHeader: header }
  if (header !== undefined) throw invalid('hash-property', 'hash-header and hash-property are mutually exclusive')
  const hashed = hashedProperties.find(({ argument }) => argument === property)
  if (hashed === undefined) throw invalid('hash-property', `Unsupported property: ${property}`)
  return { ...settings, hashHeader: hashed.header }
}

/** The returned declaration has the arguments that a redeclaration must match. */
export function declarationOf(host: Namespace, settings: ExchangeSettings): ExchangeDeclaration {
  const { kind, durable = true, autoDelete = false, internal = false, alternate, delayed } = settings
  const type = kind === 'consistent-hash' ? 'x-consistent-hash' : kind
  const table: Table = {
    ...(alternate !== undefined && { 'alternate-exchange': host.localName(alternate) }),
    ...(delayed && { 'x-delayed-type': type }),
  }
  return { type: delayed ? DELAYED : type, durable, autoDelete, internal, arguments: table }
}

const comparedFlags = { durable: 'durable', autoDelete: 'auto_delete', internal: 'internal' } as const

/** Returns RabbitMQ's error for the first difference between two declarations, if there is one. */
export function differenceOf(
  host: Namespace,
  exchange: string,
  currentSettings: ExchangeSettings,
  wantedSettings: ExchangeSettings,
): AmqpError | undefined {
  const what = named(host, 'exchange', exchange)
  const [current, wanted] = [declarationOf(host, currentSettings), declarationOf(host, wantedSettings)]
  for (const [field, argument] of Object.entries({ type: 'type', ...comparedFlags })) {
    const [received, is] = [wanted, current].map((each) => each[field as 'type' | keyof typeof comparedFlags])
    if (received !== is) return inequivalent(argument, what, `'${received}'`, `'${is}'`)
  }
  // As in RabbitMQ, two declarations may differ in the header or property that a consistent-hash exchange hashes.
  const names = ['x-delayed-type', 'alternate-exchange']
  const argument = names.find((name) => wanted.arguments[name] !== current.arguments[name])
  if (argument === undefined) return undefined
  const [received, is] = [wanted, current].map(({ arguments: { [argument]: value } }) => {
    return value === undefined ? 'none' : `the value '${value}' of type 'longstr'`
  })
  return inequivalent(argument, what, received!, is!)
}
