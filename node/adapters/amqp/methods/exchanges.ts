/** The AMQP methods that declare, bind and delete exchanges. */

import type { RawClient } from '../../../../client/raw/index.ts'
import type { ExchangeSettings } from '../../../../wire/model/exchange.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { recoverable } from '../../../logging/audit.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import type { PublicFacts } from '../../shared/session-view.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Method, Methods } from '../codec/types.ts'
import { hasCode, isForeign, named, notFound, reserved } from '../errors.ts'
import { differenceOf, readExchange } from '../mapping/exchange-arguments.ts'
import { checkNotDefault, sourceOf } from './bindings.ts'

export class Exchanges {
  readonly #host: Namespace
  readonly #raw: RawClient
  readonly #publicFacts: PublicFacts
  readonly #auditOf: AdapterHost['auditOf']

  constructor(host: Namespace, raw: RawClient, publicFacts: PublicFacts, auditOf: AdapterHost['auditOf']) {
    this.#auditOf = auditOf
    this.#host = host
    this.#raw = raw
    this.#publicFacts = publicFacts
  }

  /**
   * Whether the replica has the exchange, and clients may publish to it. The result is also false for an exchange that
   * was just declared through another node; `checkPublishable` waits for such an exchange.
   */
  isPublishable(exchange: string): boolean {
    const settings = this.#publicFacts.exchangeSettings(this.#host.fullName(exchange))
    return settings !== undefined && !settings.internal
  }

  /** Throws AmqpError 404 if there is no such exchange, and 403 if it is internal. */
  async checkPublishable(exchange: string): Promise<void> {
    if (!(await this.#find(exchange)).internal) return
    throw new AmqpError(403, `cannot publish to internal ${named(this.#host, 'exchange', exchange)}`)
  }

  async declare(method: Methods['exchange.declare']): Promise<Method> {
    const exchange = method.exchange.replaceAll(/[\r\n]/g, '')
    checkNotDefault(exchange)
    if (method.passive) await this.#find(exchange)
    else await this.#make(exchange, method)
    return { name: 'exchange.declare-ok' }
  }

  async delete({ exchange, ifUnused }: Methods['exchange.delete']): Promise<Method> {
    if (exchange === '' || exchange.startsWith('amq.')) {
      const subject = this.#host.fullExchange(exchange)
      this.#auditOf(this.#raw.session)?.rejected({ action: 'deleteExchange', subject }, 'Forbidden')
      checkNotDefault(exchange)
      throw new AmqpError(403, `deletion of system ${named(this.#host, 'exchange', exchange)} not allowed`)
    }
    const subject = this.#host.fullName(exchange)
    const deleting = this.#raw
      .command({ type: 'deleteExchange', exchange: subject, ifUnused })
      .catch((error: unknown) => {
        if (hasCode(error, 'Precondition') && !isForeign(error))
          throw new AmqpError(406, `${named(this.#host, 'exchange', exchange)} in use`)
        if (!hasCode(error, 'NotFound')) throw error
      })
    await recoverable(this.#auditOf(this.#raw.session), { action: 'deleteExchange', subject }, deleting)
    return { name: 'exchange.delete-ok' }
  }

  async bind(method: Methods['exchange.bind']): Promise<Method> {
    const { source, destination } = method
    await this.#raw
      .command({ type: 'bindExchange', ...bindingOf(this.#host, method) })
      .catch(async (error: unknown) => {
        if (!hasCode(error, 'NotFound')) throw error
        await this.#find(source)
        throw notFound(this.#host, 'exchange', destination)
      })
    return { name: 'exchange.bind-ok' }
  }

  async unbind(method: Methods['exchange.unbind']): Promise<Method> {
    await this.#raw.command({ type: 'unbindExchange', ...bindingOf(this.#host, method) }).catch((error: unknown) => {
      // Removing a binding that does not exist is not an error.
      if (!hasCode(error, 'NotFound')) throw error
    })
    return { name: 'exchange.unbind-ok' }
  }

  async #make(exchange: string, method: Methods['exchange.declare']): Promise<void> {
    const settings = readExchange(this.#host, exchange, method)
    const command = { type: 'declareExchange', exchange: this.#host.fullName(exchange), ...settings } as const
    await this.#raw.command(command).catch(async (error: unknown) => {
      if (hasCode(error, 'Forbidden') && exchange.startsWith('amq.')) throw reserved('exchange', exchange)
      if (!hasCode(error, 'Precondition')) throw error
      const difference = differenceOf(this.#host, exchange, await this.#find(exchange), settings)
      if (difference !== undefined) throw difference
    })
  }

  /** Returns the exchange's settings, by a linearizable read. Throws AmqpError 404 if there is no such exchange. */
  async #find(exchange: string): Promise<ExchangeSettings> {
    return await this.#raw
      .query('exchange', { name: this.#host.fullName(exchange), consistent: true })
      .catch((error: unknown) => {
        throw hasCode(error, 'NotFound') ? notFound(this.#host, 'exchange', exchange) : error
      })
  }
}

function bindingOf(host: Namespace, { source, destination, routingKey, arguments: table }: Methods['exchange.bind']) {
  checkNotDefault(source)
  checkNotDefault(destination)
  return { toExchange: host.fullName(destination), ...sourceOf(host, source, routingKey, table) }
}
