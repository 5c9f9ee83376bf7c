/** The AMQP methods that declare, bind and delete exchanges. */
import type { RawClient } from '../../../../client/raw/index.ts'
import { type ExchangeKind, type ExchangeSettings, exchangeKinds } from '../../../../wire/model/exchange.ts'
import { decodeName, encodeName } from '../../shared/name-escape.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Method, Methods, Table } from '../codec/types.ts'
import { hasCode, inequivalent, named, notFound, reserved } from '../errors.ts'
import { checkNotDefault, sourceOf } from './bindings.ts'

const comparedFlags = { durable: 'durable', autoDelete: 'auto_delete', internal: 'internal' } as const

export class Exchanges {
  readonly #raw: RawClient

  constructor(raw: RawClient) {
    this.#raw = raw
  }

  async declare(method: Methods['exchange.declare']): Promise<Method> {
    const exchange = method.exchange.replaceAll(/[\r\n]/g, '')
    checkNotDefault(exchange)
    if (method.passive) await this.#find(exchange)
    else await this.#make(exchange, method)
    return { name: 'exchange.declare-ok' }
  }

  async delete({ exchange, ifUnused }: Methods['exchange.delete']): Promise<Method> {
    checkNotDefault(exchange)
    if (exchange.startsWith('amq.')) {
      throw new AmqpError(403, `deletion of system ${named('exchange', exchange)} not allowed`)
    }
    const deleting = this.#raw.command({ type: 'deleteExchange', exchange: encodeName(exchange), ifUnused })
    await deleting.catch((error: unknown) => {
      if (hasCode(error, 'Precondition')) throw new AmqpError(406, `${named('exchange', exchange)} in use`)
      if (!hasCode(error, 'NotFound')) throw error
    })
    return { name: 'exchange.delete-ok' }
  }

  async bind(method: Methods['exchange.bind']): Promise<Method> {
    const { source, destination } = method
    await this.#raw.command({ type: 'bindExchange', ...bindingOf(method) }).catch(async (error: unknown) => {
      if (!hasCode(error, 'NotFound')) throw error
      await this.#find(source)
      throw notFound('exchange', destination)
    })
    return { name: 'exchange.bind-ok' }
  }

  async unbind(method: Methods['exchange.unbind']): Promise<Method> {
    await this.#raw.command({ type: 'unbindExchange', ...bindingOf(method) }).catch((error: unknown) => {
      // Removing a binding that does not exist is not an error.
      if (!hasCode(error, 'NotFound')) throw error
    })
    return { name: 'exchange.unbind-ok' }
  }

  async #make(exchange: string, method: Methods['exchange.declare']): Promise<void> {
    const settings = settingsOf(exchange, method)
    const command = { type: 'declareExchange', exchange: encodeName(exchange), ...settings } as const
    await this.#raw.command(command).catch(async (error: unknown) => {
      if (hasCode(error, 'Forbidden') && exchange.startsWith('amq.')) throw reserved('exchange', exchange)
      if (!hasCode(error, 'Precondition')) throw error
      throw differenceOf(exchange, await this.#find(exchange), settings) ?? error
    })
  }

  /** Throws AmqpError 404 if there is no such exchange. */
  async #find(exchange: string): Promise<ExchangeSettings> {
    return (await this.#raw
      .query('exchange', { name: encodeName(exchange), consistent: true })
      .catch((error: unknown) => {
        throw hasCode(error, 'NotFound') ? notFound('exchange', exchange) : error
      })) as ExchangeSettings
  }
}

function settingsOf(exchange: string, method: Methods['exchange.declare']): ExchangeSettings {
  const { type, durable, autoDelete, internal, arguments: table } = method
  if (!exchangeKinds.includes(type as ExchangeKind)) throw new AmqpError(406, `unknown exchange type '${type}'`)
  const alternate = alternateIn(exchange, table)
  const settings = { kind: type as ExchangeKind, durable, autoDelete, internal }
  return alternate === undefined ? settings : { ...settings, alternate: encodeName(alternate) }
}

function alternateIn(exchange: string, table: Table): string | undefined {
  const alternate = table['alternate-exchange']
  if (alternate === undefined || typeof alternate === 'string') return alternate
  throw new AmqpError(406, `invalid arg 'alternate-exchange' for ${named('exchange', exchange)}: it must be a string`)
}

function differenceOf(exchange: string, current: ExchangeSettings, wanted: ExchangeSettings): AmqpError | undefined {
  const what = named('exchange', exchange)
  if (current.kind !== wanted.kind) return inequivalent('type', what, `'${wanted.kind}'`, `'${current.kind}'`)
  for (const [name, argument] of Object.entries(comparedFlags)) {
    const [received, is] = [wanted, current].map((settings) => settings[name as keyof typeof comparedFlags] ?? false)
    if (received !== is) return inequivalent(argument, what, `'${received}'`, `'${is}'`)
  }
  if (current.alternate === wanted.alternate) return undefined
  const [received, is] = [wanted.alternate, current.alternate].map((name) => {
    return name === undefined ? 'none' : `the value '${decodeName(name)}' of type 'longstr'`
  })
  return inequivalent('alternate-exchange', what, received!, is!)
}

function bindingOf({ source, destination, routingKey, arguments: table }: Methods['exchange.bind']) {
  checkNotDefault(source)
  checkNotDefault(destination)
  return { toExchange: encodeName(destination), ...sourceOf(source, routingKey, table) }
}
