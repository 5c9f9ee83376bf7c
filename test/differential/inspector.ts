/** Reads the state of a broker through a channel of its own. */
import type { Content, Method } from '../../node/adapters/amqp/codec/types.ts'
import { eventually } from '../support/eventually.ts'
import type { Answers } from './channel.ts'
import { type Broker, Connection } from './connection.ts'
import { declareExchange, declareQueue } from './draw.ts'
import type { Names } from './names.ts'
import { isMethod, type Step } from './scenario.ts'

type Reply = Method & { readonly content: Content | undefined }

export class Inspector {
  readonly #connection: Connection
  readonly #number: number
  readonly #replies: Reply[] = []

  constructor(connection: Connection) {
    this.#connection = connection
    this.#number = connection.addChannel((method, content) => {
      if (method.name !== 'channel.open-ok') this.#replies.push({ ...method, content })
    })
    connection.send(this.#number, { name: 'channel.open' })
  }

  /** Returns the reply, which is `channel.close` after an error. */
  async call(method: Method): Promise<Reply> {
    this.#connection.send(this.#number, method)
    await this.#connection.until(`the reply to ${method.name}`, () => this.#replies.length > 0)
    const reply = this.#replies.shift()!
    if (reply.name === 'channel.close') {
      this.#connection.send(this.#number, { name: 'channel.close-ok' })
      this.#connection.send(this.#number, { name: 'channel.open' })
    }
    return reply
  }

  /** The numbers of ready messages and of consumers, or the error code. */
  async count(queue: string): Promise<string> {
    const reply = await this.call(declareQueue(queue, { passive: true }))
    if (reply.name === 'queue.declare-ok') return `${reply.messageCount} ready, ${reply.consumerCount} consumers`
    return `${(reply as { replyCode?: number }).replyCode}`
  }
}

/** The queues that the steps may create. */
export function queuesOf(steps: readonly Step[]): string[] {
  const names = steps.flatMap((step) => (isMethod(step, 'queue.declare') ? [step.method.queue] : []))
  return [...new Set(names)].filter((name) => name.startsWith('~'))
}

/** Returns what a script has left behind, as lists named `queue NAME` and `exchange NAME`, and deletes it. */
export async function takeContents(broker: Broker, names: Names, steps: readonly Step[]): Promise<Answers> {
  const connection = await Connection.open(broker)
  const inspector = new Inspector(connection)
  const contents: Answers = {}
  const declared = steps.flatMap((step) => (isMethod(step, 'exchange.declare') ? [step.method.exchange] : []))
  const exchanges = new Set(declared.filter((name) => name.startsWith('~')))
  for (const name of exchanges) {
    const reply = await inspector.call(declareExchange(names.apply(name), 'direct', { passive: true }))
    if (reply.name === 'exchange.declare-ok') contents[`exchange ${name}`] = ['exists']
  }
  // The dead-letter queue comes after its source, whose reply proves that the dead letters are on their way.
  for (const name of queuesOf(steps).sort().reverse()) {
    const queue = names.apply(name)
    const messages: string[] = []
    // RabbitMQ may delete an exclusive queue only after it has confirmed the close of its connection.
    await eventually(async () => (await inspector.count(queue)) !== '405', { what: `${name} is released` })
    for (;;) {
      const { content, ...reply } = await inspector.call({ name: 'basic.get', queue, noAck: true })
      if (reply.name === 'basic.get-empty') contents[`queue ${name}`] = [...messages, 'end']
      if (reply.name === 'channel.close' && reply.replyCode !== 404) contents[`queue ${name}`] = [`${reply.replyCode}`]
      if (reply.name !== 'basic.get-ok') break
      const { exchange, routingKey, redelivered } = reply
      messages.push(names.show({ exchange, routingKey, redelivered }, content))
    }
    await inspector.call({ name: 'queue.delete', queue, ifUnused: false, ifEmpty: false, noWait: false })
  }
  for (const name of exchanges) {
    await inspector.call({ name: 'exchange.delete', exchange: names.apply(name), ifUnused: false, noWait: false })
  }
  await connection.close()
  return contents
}
