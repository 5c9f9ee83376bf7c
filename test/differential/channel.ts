/** The client's side of a channel: performs actions, and records the broker's answers in a form that ignores timing. */
import type { Content, Method } from '../../node/adapters/amqp/codec/types.ts'
import { type Connection, errorOf } from './connection.ts'
import { idOf, Names } from './names.ts'
import type { Send, Settle } from './scenario.ts'

/** A step whose deliveries are chosen. A delivery's key is its consumer and its number there, such as `c1#3`. */
export type Action = Send | { readonly kind: 'reopen' } | Settlement

export interface Settlement extends Settle {
  readonly keys: readonly string[]
  /** The deliveries that stay unacknowledged. */
  readonly others: readonly string[]
}

/**
 * Lists of answers, by name: `replies`, `returns ROUTE`, `publish N` and `consumer TAG`. AMQP fixes the order within each
 * list, but not between lists.
 */
export type Answers = Record<string, string[]>

export class Channel {
  readonly names = new Names()
  readonly answers: Answers = {}
  /** The delivery tag of each key. */
  readonly tags = new Map<string, number>()
  /** The keys of the deliveries that need an acknowledgement, in the order of arrival. */
  readonly received: string[] = []
  /** The broker's names of the queues that it has named itself. */
  readonly serverNamed = new Set<string>()
  /** The tags of the active consumers → whether they are in no-ack mode. */
  readonly consumers = new Map<string, boolean>()
  /** The number of messages and cancel notifications that consumers have got. */
  pushed = 0
  isOpen = false
  readonly #connection: Connection
  readonly #number: number
  /** Publish number → message id, for the publishes that await their confirms. Undefined outside confirm mode. */
  #unconfirmed: Map<number, number> | undefined
  #published = 0
  #lastTag = 0
  #pings = 0
  #commits = 0
  #isClosing = false
  /** For each `basic.get` that awaits its reply, whether it is in no-ack mode. */
  #gets: boolean[] = []
  readonly #counts = new Map<string, number>()

  constructor(connection: Connection) {
    this.#connection = connection
    this.#number = connection.addChannel((method, content) => this.#receive(method, content))
    this.#open()
  }

  /** Only `reopen` waits. Once the broker has closed the channel, other actions are not sent. */
  perform(action: Action): void | Promise<void> {
    if (action.kind === 'reopen') return this.#reopen()
    if (!this.isOpen) return
    if (action.kind === 'settle') return this.#settle(action)
    const { method, message } = action
    if (method.name === 'confirm.select') this.#unconfirmed ??= new Map()
    if (method.name === 'basic.publish') this.#unconfirmed?.set(++this.#published, message!.id)
    if (method.name === 'tx.commit') this.#commits++
    if (method.name === 'basic.get') this.#gets.push(method.noAck)
    if (method.name === 'basic.consume') this.consumers.set(method.consumerTag, method.noAck)
    if (method.name === 'basic.cancel') this.consumers.delete(method.consumerTag)
    this.#send(this.names.apply(method), message && this.names.contentOf(message))
  }

  /** Resolves when the broker has read all earlier methods, and has confirmed all publishes. */
  async roundTrip(): Promise<void> {
    // RabbitMQ closes the connection if a method arrives during a commit.
    if (this.#commits > 0) await this.until('tx.commit-ok', () => this.#commits === 0)
    if (!this.isOpen) return
    this.#pings++
    this.#send({ name: 'channel.flow', active: true })
    await this.until('replies and confirms', () => this.#pings === 0 && !this.#unconfirmed?.size)
  }

  /** Also resolves when the broker closes the channel. */
  until(what: string, condition: () => boolean): Promise<void> {
    return this.#connection.until(what, () => !this.isOpen || condition())
  }

  close(): void {
    if (!this.isOpen) return
    this.#isClosing = true
    this.#send({ name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 })
  }

  async #reopen(): Promise<void> {
    this.close()
    await this.#connection.until('channel.close-ok', () => !this.#isClosing)
    this.#open()
  }

  #open(): void {
    this.isOpen = true
    this.#unconfirmed = undefined
    this.#published = this.#lastTag = this.#pings = this.#commits = 0
    this.#gets = []
    this.consumers.clear()
    this.#send({ name: 'channel.open' })
  }

  /** Deliveries from two queues may arrive in either order, so `multiple` is set only if it covers just `keys`. */
  #settle({ name, which, requeue, keys, others }: Settlement): void {
    const settle = (deliveryTag: number, multiple: boolean) => this.#send({ name, deliveryTag, multiple, requeue })
    const tags = keys.map((key) => this.tags.get(key)!)
    const last = Math.max(...tags)
    if (which === 'all') settle(0, true)
    else if (which === 'up-to' && others.every((key) => this.tags.get(key)! > last)) settle(last, true)
    else for (const tag of tags) settle(tag, false)
  }

  #send(method: Method, content?: Content): void {
    this.#connection.send(this.#number, method, content)
  }

  #receive(method: Method, content: Content | undefined): void {
    switch (method.name) {
      case 'channel.open-ok':
        return
      case 'channel.flow-ok':
        this.#pings--
        return
      case 'channel.close-ok':
        this.isOpen = this.#isClosing = false
        return
      case 'channel.close':
        this.isOpen = false
        this.#send({ name: 'channel.close-ok' })
        return this.#record('replies', errorOf(method))
      case 'basic.ack':
      case 'basic.nack':
        return this.#confirmed(method)
      case 'basic.return':
        // A return precedes the confirm of its message.
        for (const id of this.#unconfirmed?.values() ?? []) {
          if (id === idOf(content!.body)) this.#record(`publish ${id}`, method.name)
        }
        return this.#record(
          `returns ${this.names.show([method.exchange, method.routingKey])}`,
          this.names.show(method, content),
        )
      case 'basic.deliver':
      case 'basic.get-ok':
        return this.#delivered(method, content!)
      case 'basic.cancel':
        this.pushed++
        this.consumers.delete(method.consumerTag)
        return this.#record(`consumer ${method.consumerTag}`, method.name)
      case 'basic.consume-ok':
      case 'basic.cancel-ok':
        // Deliveries lie between these two.
        this.#record(`consumer ${method.consumerTag}`, method.name)
        break
      case 'tx.commit-ok':
        this.#commits--
        break
      case 'basic.get-empty':
        this.#gets.shift()
        break
      case 'queue.declare-ok':
        if (method.queue.startsWith('amq.gen')) this.serverNamed.add(method.queue)
    }
    this.#record('replies', this.names.show(method))
  }

  #confirmed({ name, deliveryTag, multiple }: Extract<Method, { name: 'basic.ack' | 'basic.nack' }>): void {
    if (!this.#unconfirmed?.has(deliveryTag)) this.#record('violations', `${name} of no open publish: ${deliveryTag}`)
    for (const [number, id] of this.#unconfirmed ?? []) {
      if (multiple ? number > deliveryTag : number !== deliveryTag) continue
      this.#unconfirmed!.delete(number)
      this.#record(`publish ${id}`, name)
    }
  }

  #delivered(method: Extract<Method, { name: 'basic.deliver' | 'basic.get-ok' }>, content: Content): void {
    const { deliveryTag, ...fields } = method
    if (deliveryTag !== ++this.#lastTag) this.#record('violations', `delivery tag ${deliveryTag} is out of sequence`)
    const consumer = method.name === 'basic.deliver' ? method.consumerTag : undefined
    const source = consumer ?? 'get'
    this.#counts.set(source, (this.#counts.get(source) ?? 0) + 1)
    const key = `${source}#${this.#counts.get(source)}`
    this.tags.set(key, deliveryTag)
    if (!(consumer === undefined ? this.#gets.shift() : this.consumers.get(consumer))) this.received.push(key)
    if (consumer !== undefined) this.pushed++
    this.#record(consumer === undefined ? 'replies' : `consumer ${consumer}`, this.names.show(fields, content))
  }

  #record(list: string, answer: string): void {
    this.answers[list] = [...(this.answers[list] ?? []), answer]
  }
}
