/** The methods of AMQP that make, bind, empty and delete queues. */
import type { Direct } from '../../../../client/raw/index.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Method, Methods } from '../codec/types.ts'
import { isRefusal, locked, named, notFound, ofQueue, reserved } from '../errors.ts'
import { generatedName } from '../mapping/generated-name.ts'
import { encodeName } from '../mapping/names.ts'
import { checkEquivalence, checkFit, readDeclaration } from '../mapping/queue-arguments.ts'
import type { UnknownArguments } from '../mapping/unknown-arguments.ts'
import { checkNotDefault, endOf } from './bindings.ts'
import { isReplyAddress } from './reply-address.ts'

/** The messages that wait in a queue, and its consumers. */
interface Counts {
  readonly ready: number
  readonly consumers: number
}

const none: Counts = { ready: 0, consumers: 0 }

export class Queues {
  readonly #direct: Direct
  readonly #unknown: UnknownArguments
  /** The queue that this channel has declared last. Methods without a name mean this one. */
  #last = ''

  constructor(direct: Direct, unknown: UnknownArguments) {
    this.#direct = direct
    this.#unknown = unknown
  }

  /** Returns the queue that a method means. Throws AmqpError 404 if there is none. */
  resolve(queue: string): string {
    if (queue !== '') return queue
    if (this.#last === '') throw new AmqpError(404, 'no previously declared queue')
    return this.#last
  }

  async declare(method: Methods['queue.declare']): Promise<Method> {
    const given = method.queue.replaceAll(/[\r\n]/g, '')
    // Those who answer declare the address of a requester to see whether it is still there.
    const isPassive = method.passive || isReplyAddress(given)
    const queue = isPassive || given !== '' ? given : generatedName('amq.gen')
    if (!isPassive) await this.#make(queue, given, method)
    const { ready, consumers } = await this.#counts(queue)
    this.#last = queue
    return { name: 'queue.declare-ok', queue, messageCount: ready, consumerCount: consumers }
  }

  async bind({ queue, exchange, routingKey, arguments: table }: Methods['queue.bind']): Promise<Method> {
    checkNotDefault(exchange)
    const to = this.resolve(queue)
    const key = this.#keyOf(queue, routingKey)
    const binding = { queue: encodeName(to), ...endOf(exchange, key, table) }
    await this.#direct.command({ type: 'bindExchange', ...binding }).catch(async (error: unknown) => {
      if (isRefusal(error, 'NotFound') && (await this.#exists(to))) throw notFound('exchange', exchange)
      throw ofQueue(error, to)
    })
    return { name: 'queue.bind-ok' }
  }

  async unbind({ queue, exchange, routingKey, arguments: table }: Methods['queue.unbind']): Promise<Method> {
    checkNotDefault(exchange)
    const from = this.resolve(queue)
    const binding = { queue: encodeName(from), ...endOf(exchange, this.#keyOf(queue, routingKey), table) }
    await this.#direct.command({ type: 'unbindExchange', ...binding }).catch((error: unknown) => {
      // There is no such binding either way.
      if (!isRefusal(error, 'NotFound')) throw ofQueue(error, from)
    })
    return { name: 'queue.unbind-ok' }
  }

  async purge({ queue: name }: Methods['queue.purge']): Promise<Method> {
    const queue = this.resolve(name)
    const purged = (await this.#on(queue, { type: 'purgeQueue', queue: encodeName(queue) })) as { ready: number }
    return { name: 'queue.purge-ok', messageCount: purged.ready }
  }

  async delete({ queue: name, ifUnused, ifEmpty }: Methods['queue.delete']): Promise<Method> {
    const queue = this.resolve(name)
    // The two commands follow each other, so these are the messages that the second one deletes.
    const counting = this.#count(queue).catch((error: unknown) => {
      if (error instanceof AmqpError && error.code === 404) return undefined
      throw error
    })
    const deleting = this.#direct.command({ type: 'deleteQueue', queue: encodeName(queue), ifUnused, ifEmpty })
    const [counted, deleted] = await Promise.allSettled([counting, deleting])
    if (counted.status === 'rejected') throw counted.reason
    const { ready, consumers } = counted.value ?? none
    if (deleted.status === 'rejected' && !isRefusal(deleted.reason, 'NotFound')) {
      if (!isRefusal(deleted.reason, 'Precondition')) throw deleted.reason
      if (ifUnused && consumers > 0) throw new AmqpError(406, `${named('queue', queue)} in use`)
      if (ifEmpty && ready > 0) throw new AmqpError(406, `${named('queue', queue)} not empty`)
      throw deleted.reason
    }
    return { name: 'queue.delete-ok', messageCount: ready }
  }

  /** Makes the queue, or checks that the existing one is as the client says. `given` is the name that the client gave. */
  async #make(queue: string, given: string, method: Methods['queue.declare']): Promise<void> {
    if (given.startsWith('amq.')) throw reserved('queue', given)
    const settings = readDeclaration(queue, method)
    this.#unknown.tell(queue, method.arguments)
    const command = { type: 'configureQueue', queue: encodeName(queue), settings, mustMatch: true } as const
    await this.#direct.command(command).catch(async (error: unknown) => {
      if (!isRefusal(error, 'Precondition')) throw error
      await this.#compare(queue, settings)
    })
  }

  /** The queue differs from these settings. Throws AmqpError unless a client of AMQP has no reason to mind. */
  async #compare(queue: string, wanted: QueueSettings): Promise<void> {
    // Rejects if the queue belongs to another connection.
    await this.#counts(queue)
    const current = (await this.#direct.query('queue', { name: encodeName(queue) })) as QueueSettings
    if (current.exclusive !== wanted.exclusive) throw locked(queue)
    if (current.amqp === undefined) checkFit(queue, current, wanted)
    else checkEquivalence(queue, current.amqp, wanted.amqp!)
  }

  async #exists(queue: string): Promise<boolean> {
    return await this.#counts(queue).then(
      () => true,
      () => false,
    )
  }

  /** The figures include everything that the connection has sent before. Throws AmqpError 404 or 405. */
  async #counts(queue: string): Promise<Counts> {
    const counted = await this.#count(queue)
    // The command has counted before consumers got their messages.
    const query = this.#direct.query('queue', { name: encodeName(queue) }) as Promise<Counts>
    return await query.catch((error: unknown) => {
      // The queue was there, and has gone since.
      if (isRefusal(error, 'NotFound')) return counted
      throw error
    })
  }

  async #count(queue: string): Promise<Counts> {
    return (await this.#on(queue, { type: 'countQueue', queue: encodeName(queue) })) as unknown as Counts
  }

  /** Sends a command on a queue that must exist. */
  async #on(queue: string, command: ControlCommand): Promise<unknown> {
    return await this.#direct.command(command).catch((error: unknown) => {
      throw ofQueue(error, queue)
    })
  }

  /** A binding that names neither a queue nor a key has the name of the last queue as its key. */
  #keyOf(queue: string, routingKey: string): string {
    return queue === '' && routingKey === '' ? this.#last : routingKey
  }
}
