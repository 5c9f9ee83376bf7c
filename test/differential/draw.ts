/**
 * Draws a scenario from a seed. Each script first draws its queues, its exchanges and a subset of the kinds of steps,
 * since rare combinations are likelier in a small subset ("Swarm Testing", Groce et al., 2012).
 *
 * Some things are never drawn, because RabbitMQ does not promise one result:
 *
 * | Not drawn | Because |
 * |---|---|
 * | a TTL or `x-expires` other than 0 or an hour | the result would depend on the clock |
 * | two consumers of a queue with the same priority | no order of their turns is promised |
 * | a channel-wide prefetch with several queues | the queues race for it |
 * | a dead-letter queue with a second source | dead letters are forwarded asynchronously |
 * | a TTL of 0 with priorities or a length limit | no order of expiry is promised, nor which reason comes first |
 * | consumers and counts of quorum queues | only confirms and `basic.get` are ordered with earlier methods |
 * | a consistent-hash exchange with two destinations | the hash function is not specified |
 */
import type { Method, Methods, Properties, Table } from '../../node/adapters/amqp/codec/types.ts'
import { Random } from '../support/random.ts'
import { type Ending, type Scenario, type Script, type Send, type Step, VIRTUAL_HOSTS } from './scenario.ts'

const HOUR_MS = 3_600_000
const HASH = 'x-consistent-hash'
const QUEUES = ['~q0', '~q.1', '~q 2é']
const EXCHANGES = ['~x0', '~x.1', '~x 2é']
const KEYS = ['a', 'a', 'b', 'a.b', 'a.b.c', 'b.a', '', 'a..b', 'a.', '*', 'a b']
const PATTERNS = [...KEYS, '#', '#', 'a.*', 'a.#', '*.b', '#.b', '*.*', '#.#', 'a.#.c', '*.#', '#.a.#', 'a*']
/** The names of the queue that takes the dead letters of the first queue, and of its exchange. */
export const DEAD = '~dead'

const otherArguments: Table[] = [
  { 'x-max-priority': 3 },
  { 'x-message-ttl': HOUR_MS },
  { 'x-queue-mode': 'default' },
  { custom: 2 },
]
const queueDefaults = { passive: false, durable: false, exclusive: false, autoDelete: false, noWait: false }
const exchangeDefaults = { passive: false, durable: false, autoDelete: false, internal: false, noWait: false }

export function drawScenario(seed: number): Scenario {
  const random = new Random(seed)
  const scripts = Array.from({ length: 1 + random.below(4) }, () => drawScript(random.fork()))
  return { virtualHost: random.pick(VIRTUAL_HOSTS), scripts, ending: drawEnding(random) }
}

function drawScript(random: Random): Script {
  const draw = new ScriptDraw(random)
  return random.fork().chance(0.1) ? draw.quorumScript() : draw.script()
}

function drawEnding(random: Random): Ending {
  const kind = random.pick(['close', 'close', 'close-channels', 'half-close', 'drop', 'reset', 'error'] as const)
  if (kind !== 'error') return { kind }
  const methods = random.pick<Method[]>([
    [{ name: 'basic.qos', prefetchSize: 1, prefetchCount: 0, global: false }],
    [{ name: 'basic.recover', requeue: false }],
    [{ name: 'channel.flow', active: false }],
    [{ name: 'channel.open' }],
    [{ name: 'basic.publish', exchange: '', routingKey: '', mandatory: false, immediate: true }],
    [declareQueue('~last', { exclusive: true }), consume('~last', 'twice'), consume('~last', 'twice')],
  ])
  return { kind, methods }
}

export function declareQueue(queue: string, fields: Partial<Methods['queue.declare']> = {}) {
  return { name: 'queue.declare', queue, ...queueDefaults, arguments: {}, ...fields } as const
}

export function declareExchange(exchange: string, type: string, fields: Partial<Methods['exchange.declare']> = {}) {
  return { name: 'exchange.declare', exchange, type, ...exchangeDefaults, arguments: {}, ...fields } as const
}

function consume(queue: string, consumerTag: string, fields: Partial<Methods['basic.consume']> = {}): Method {
  const flags = { noLocal: false, noAck: false, exclusive: false, noWait: false }
  return { name: 'basic.consume', queue, consumerTag, ...flags, arguments: {}, ...fields }
}

function send(method: Method): Send {
  return { kind: 'send', method }
}

class ScriptDraw {
  readonly #random: Random
  readonly #deadLetters: Script['deadLetters']
  /** Queues have no limits and consumers acknowledge, so a delivery that the client misses changes nothing. */
  readonly #isPlain: boolean
  readonly #queues: ReturnType<typeof declareQueue>[]
  readonly #exchanges: ReturnType<typeof declareExchange>[]
  readonly #builtIn: string[]
  readonly #keys: string[]
  readonly #bindings: Extract<Method, { name: 'queue.bind' | 'exchange.bind' }>[] = []
  #messages = 0

  constructor(random: Random) {
    this.#random = random
    this.#isPlain = random.chance(0.3)
    this.#deadLetters = random.pick(['none', 'none', 'forward', 'forward', 'loop'] as const)
    this.#keys = [random.pick(KEYS), random.pick(KEYS), random.pick(KEYS)]
    this.#builtIn = random.chance(0.25) ? [random.pick(['amq.direct', 'amq.topic'])] : []
    this.#exchanges = EXCHANGES.slice(0, random.below(4)).map((name) => this.#newExchange(name))
    this.#queues = QUEUES.slice(0, 1 + random.below(3)).map((name) => this.#newQueue(name))
  }

  script(): Script {
    const random = this.#random
    const steps = [...this.#exchanges, ...this.#queues, ...this.#deadLetterSetup()].map<Step>(send)
    for (let count = random.below(6); count > 0; count--) steps.push(...this.#bind())
    const mode = random.pick<Method[]>([[], [{ name: 'confirm.select', noWait: false }], [{ name: 'tx.select' }]])
    const isTransactional = mode[0]?.name === 'tx.select'
    const kinds: [weight: number, draw: () => Step[]][] = [
      [8, () => [this.#get()]],
      [5, () => [this.#consume()]],
      [10, () => [this.#settle()]],
      [2, () => [send({ name: 'basic.cancel', consumerTag: `c${random.below(3)}`, noWait: this.#noWait() })]],
      [3, () => [this.#qos()]],
      [1, () => [send({ name: random.pick(['basic.recover', 'basic.recover-async'] as const), requeue: true })]],
      [3, () => this.#bind()],
      [2, () => this.#unbind()],
      [3, () => [this.#declare()]],
      [1, () => [send({ name: 'queue.purge', queue: this.#readable(), noWait: this.#noWait() })]],
      [2, () => this.#delete()],
      [1, () => [{ kind: 'reopen' }, ...mode.map(send)]],
      [2, () => [this.#mistake()]],
    ]
    const chosen = kinds.filter(() => random.chance(0.7))
    chosen.push([16, () => [this.#publish()]])
    if (isTransactional) chosen.push([8, () => [send({ name: random.chance(0.8) ? 'tx.commit' : 'tx.rollback' })]])
    const draws = chosen.flatMap(([weight, draw]) => Array.from({ length: weight }, () => draw))
    steps.push(...mode.map(send))
    for (let count = random.below(60); count > 0; count--) steps.push(...random.pick(draws)())
    return { steps, deadLetters: this.#deadLetters, endsEarly: this.#isPlain }
  }

  quorumScript(): Script {
    const random = this.#random
    const queue = QUEUES[0]!
    const table = {
      'x-queue-type': 'quorum',
      ...this.#maybe(0.7, { 'x-delivery-limit': random.below(3) }),
      ...this.#maybe(0.7, { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': DEAD }),
    }
    const confirm = send({ name: 'confirm.select', noWait: false })
    const get = () => send({ name: 'basic.get', queue, noAck: random.chance(0.1) })
    const draws: (() => Step[])[] = [
      () => [this.#publish({}, '')],
      () => [this.#publish({ priority: undefined }, '')],
      () => [get(), this.#settle()],
      () => [get(), { kind: 'settle', name: 'basic.nack', which: 'one', requeue: true, position: 0 }],
      () => [
        get(),
        ...random.pick<Step[]>([[{ kind: 'reopen' }, confirm], [send({ name: 'basic.recover', requeue: true })]]),
      ],
    ]
    const steps: Step[] = [
      send(declareQueue(DEAD)),
      send(declareQueue(queue, { durable: true, arguments: table })),
      confirm,
    ]
    for (let count = random.below(20); count > 0; count--) steps.push(...random.pick(draws)())
    return { steps, deadLetters: 'forward', endsEarly: false }
  }

  #newQueue(name: string) {
    const random = this.#random
    const isSource = name === QUEUES[0] && this.#deadLetters !== 'none'
    // In a loop, a limit would send messages around by itself.
    const limits = this.#isPlain || (isSource && this.#deadLetters === 'loop') ? 0 : 1
    const ttl = this.#maybe(0.2 * limits, { 'x-message-ttl': random.pick([0, HOUR_MS]) })
    const stays = ttl['x-message-ttl'] === 0 ? 0 : 1
    const table = {
      ...ttl,
      ...this.#maybe(0.3 * limits * stays, { 'x-max-length': random.below(4) }),
      ...this.#maybe(0.15 * limits * stays, { 'x-max-length-bytes': random.pick([0, 10, 25, 60]) }),
      ...this.#maybe(0.3, { 'x-overflow': random.pick(['drop-head', 'reject-publish', 'reject-publish-dlx']) }),
      ...this.#maybe(0.25 * stays, { 'x-max-priority': random.pick([1, 2, 5]) }),
      ...this.#maybe(0.15, { 'x-single-active-consumer': random.chance(0.8) }),
      ...this.#maybe(0.1, { 'x-expires': HOUR_MS }),
      ...this.#maybe(0.1, { 'x-queue-type': 'classic' }),
      ...this.#maybe(0.05, { 'x-queue-mode': 'lazy' }),
      ...this.#maybe(0.05, { custom: 1 }),
      ...(isSource &&
        random.pick<Table>([
          { 'x-dead-letter-exchange': DEAD },
          { 'x-dead-letter-exchange': DEAD, 'x-dead-letter-routing-key': 'a' },
          { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': DEAD },
        ])),
    }
    const flags = { durable: random.chance(0.5), exclusive: random.chance(0.1), autoDelete: random.chance(0.15) }
    return declareQueue(name, { ...flags, arguments: table })
  }

  #newExchange(name: string) {
    const random = this.#random
    const type = random.pick(['direct', 'direct', 'fanout', 'topic', 'topic', 'headers', 'headers', HASH])
    const flags = { durable: random.chance(0.5), autoDelete: random.chance(0.2), internal: random.chance(0.07) }
    const table = this.#maybe(0.25, { 'alternate-exchange': random.pick(EXCHANGES) })
    return declareExchange(name, type, { ...flags, arguments: table })
  }

  #deadLetterSetup(): Method[] {
    if (this.#deadLetters === 'none') return []
    const back = { 'x-message-ttl': 0, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': QUEUES[0]! }
    const table = this.#deadLetters === 'loop' ? back : {}
    const type = this.#random.pick(['fanout', 'direct', 'topic'])
    const routingKey = type === 'topic' ? '#' : 'a'
    return [
      declareExchange(DEAD, type),
      declareQueue(DEAD, { arguments: table }),
      { name: 'queue.bind', queue: DEAD, exchange: DEAD, routingKey, noWait: false, arguments: {} },
    ]
  }

  #declare(): Step {
    const random = this.#random
    if (random.chance(0.1)) return send(declareQueue('', { exclusive: true }))
    const method = random.pick([...this.#queues, ...this.#queues, ...this.#exchanges])
    return send({ ...method, passive: random.chance(0.4), noWait: this.#noWait() })
  }

  #delete(): Step[] {
    const random = this.#random
    const declaration = random.pick([...this.#queues, ...this.#exchanges])
    const flags = { ifUnused: random.chance(0.25), noWait: this.#noWait() }
    const method: Method =
      declaration.name === 'queue.declare'
        ? { name: 'queue.delete', queue: declaration.queue, ifEmpty: random.chance(0.25), ...flags }
        : { name: 'exchange.delete', exchange: declaration.exchange, ...flags }
    return (random.chance(0.7) ? [method, declaration] : [method]).map(send)
  }

  #bind(): Step[] {
    const random = this.#random
    const sources = [...this.#exchanges, ...this.#builtIn.map((name) => declareExchange(name, name.slice(4)))]
    if (sources.length === 0) return []
    const { exchange, type } = random.pick(sources)
    const key = type === 'topic' && random.chance(0.7) ? random.pick(PATTERNS) : random.pick(this.#keys)
    const match = this.#maybe(0.7, { 'x-match': random.pick(['all', 'any', 'all-with-x', 'any-with-x']) })
    const table = type === 'headers' ? { ...match, ...this.#headers() } : this.#maybe(0.1, { note: 1 })
    const fields = { routingKey: keyFor(exchange, key), noWait: this.#noWait(), arguments: table }
    if (type === HASH) {
      this.#bindings.push({
        name: 'queue.bind',
        queue: QUEUES[0]!,
        exchange,
        ...fields,
        routingKey: '2',
        arguments: {},
      })
    } else if (this.#exchanges.length > 0 && random.chance(0.25)) {
      const destination = random.pick(this.#exchanges).exchange
      this.#bindings.push({ name: 'exchange.bind', source: exchange, destination, ...fields })
    } else this.#bindings.push({ name: 'queue.bind', queue: this.#queue(), exchange, ...fields })
    return [send(this.#bindings.at(-1)!)]
  }

  #unbind(): Step[] {
    if (this.#bindings.length === 0) return []
    const { noWait, ...binding } = { ...this.#random.pick(this.#bindings), ...this.#maybe(0.1, { arguments: {} }) }
    if (binding.name === 'queue.bind') return [send({ ...binding, name: 'queue.unbind' })]
    return [send({ ...binding, name: 'exchange.unbind', noWait })]
  }

  #publish(changes: Properties = {}, to?: string): Send {
    const random = this.#random
    const exchange = to ?? random.pick(['', ...this.#exchanges.map((each) => each.exchange), ...this.#builtIn])
    const key = () => {
      if (exchange === '') return random.chance(0.9) ? this.#queue() : random.pick(['', '~missing'])
      return keyFor(exchange, random.pick(random.chance(0.8) ? this.#keys : KEYS))
    }
    const copies = { ...this.#maybe(0.07, { CC: [key(), key()] }), ...this.#maybe(0.07, { BCC: [key()] }) }
    const properties = {
      ...this.#maybe(0.6, { headers: { ...this.#headers(), ...copies } }),
      ...this.#maybe(0.4, { priority: random.pick([0, 1, 2, 3, 9]) }),
      ...this.#maybe(0.2, { deliveryMode: 1 + random.below(2) }),
      ...this.#maybe(0.1, { expiration: `${HOUR_MS}` }),
      ...this.#maybe(0.05, { contentType: 'application/json', correlationId: 'c', timestamp: 1, userId: 'guest' }),
      ...changes,
    }
    const bytes = random.chance(0.01) ? 140_000 : random.pick([4, 4, 10, 20])
    const method = { exchange, routingKey: key(), mandatory: random.chance(0.3), immediate: false }
    return { ...send({ name: 'basic.publish', ...method }), message: { id: ++this.#messages, bytes, properties } }
  }

  #headers(): Table {
    const value = () => this.#random.pick([1, 1, 1, 1n, 2, '1', true, null])
    return {
      ...this.#maybe(0.5, { h: value() }),
      ...this.#maybe(0.3, { i: value() }),
      ...this.#maybe(0.15, { 'x-h': value() }),
    }
  }

  #get(): Step {
    return send({ name: 'basic.get', queue: this.#readable(), noAck: this.#random.chance(0.25) })
  }

  #consume(): Step {
    const random = this.#random
    const priority = random.below(3)
    const flags = { noAck: !this.#isPlain && random.chance(0.2), exclusive: random.chance(0.1), noWait: this.#noWait() }
    const queue = this.#readable()
    const hasOneActive = this.#queues.some((each) => each.queue === queue && each.arguments['x-single-active-consumer'])
    const table: Table = priority === 1 || hasOneActive ? {} : { 'x-priority': priority - 1 }
    return send(consume(queue, `c${priority}`, { ...flags, arguments: table }))
  }

  #settle(): Step {
    const random = this.#random
    const name = random.pick(['basic.ack', 'basic.nack', 'basic.reject'] as const)
    const which = name === 'basic.reject' ? 'one' : random.pick(['one', 'one', 'up-to', 'up-to', 'all'] as const)
    const requeue = name !== 'basic.ack' && random.chance(0.5)
    return { kind: 'settle', name, which, requeue, position: random.below(12) }
  }

  #qos(): Step {
    const global = this.#queues.length === 1 && this.#deadLetters === 'none' && this.#random.chance(0.5)
    return send({ name: 'basic.qos', prefetchSize: 0, prefetchCount: this.#random.below(4), global })
  }

  /** A step that is likely to close the channel. It has one fault, since no order of the checks is promised. */
  #mistake(): Step {
    const random = this.#random
    const queue = random.pick(this.#queues)
    const exchange = random.pick([...this.#exchanges, declareExchange('amq.direct', 'direct', { durable: true })])
    const binding = { routingKey: 'a', noWait: false, arguments: {} }
    const queueName = random.pick(['~missing', queue.queue])
    const odd = () => random.pick(['', '~missing'])
    const invalid = random.pick<Table>([
      { 'x-max-length': -1 },
      { 'x-max-length': '1' },
      { 'x-message-ttl': 1.5 },
      { 'x-expires': 0 },
      { 'x-overflow': 'other' },
      { 'x-max-priority': 256 },
      { 'x-dead-letter-routing-key': 'a' },
      { 'x-dead-letter-exchange': 1 },
      { 'x-queue-type': 'other' },
      { 'x-single-active-consumer': 1 },
    ])
    const properties = random.pick<Properties>([
      { expiration: 'soon' },
      { expiration: '-1' },
      { expiration: '' },
      { userId: 'other' },
      { headers: { CC: 'a' } },
      { replyTo: 'amq.rabbitmq.reply-to' },
    ])
    const mistakes: (Method | Step)[] = [
      { ...queue, arguments: { ...queue.arguments, ...random.pick(otherArguments) } },
      { ...queue, durable: !queue.durable },
      { ...queue, exclusive: !queue.exclusive },
      declareQueue('~missing', { arguments: invalid, passive: random.chance(0.2) }),
      declareQueue(random.pick(['~missing', '']), { passive: true }),
      declareQueue('amq.~q'),
      { ...exchange, durable: !exchange.durable },
      { ...exchange, internal: !exchange.internal, exchange: random.pick([exchange.exchange, 'amq.~x']) },
      { ...exchange, arguments: { 'alternate-exchange': '~missing' } },
      declareExchange('amq.direct', 'direct', { durable: true, passive: random.chance(0.5) }),
      declareExchange(odd(), 'direct', { passive: true }),
      declareExchange('', 'direct'),
      declareExchange('~missing', 'other'),
      { name: 'exchange.delete', exchange: random.pick([odd(), 'amq.direct']), ifUnused: false, noWait: false },
      { name: 'queue.delete', queue: odd(), ifUnused: false, ifEmpty: false, noWait: false },
      { name: 'queue.purge', queue: odd(), noWait: false },
      { name: 'queue.bind', queue: queueName, exchange: odd(), ...binding },
      { name: 'queue.bind', queue: '~missing', exchange: exchange.exchange, ...binding },
      { name: 'queue.unbind', queue: queueName, exchange: odd(), routingKey: 'a', arguments: {} },
      { name: 'exchange.bind', source: odd(), destination: exchange.exchange, ...binding },
      { name: 'exchange.bind', source: exchange.exchange, destination: odd(), ...binding },
      { name: 'exchange.unbind', source: exchange.exchange, destination: odd(), ...binding },
      { name: 'basic.get', queue: odd(), noAck: false },
      consume('~missing', 'c3'),
      consume(queue.queue, 'c3', { arguments: { 'x-priority': random.pick(['high', '5', true]) } }),
      { name: 'basic.ack', deliveryTag: random.pick([0, 9_999]), multiple: false },
      { name: 'basic.nack', deliveryTag: 9_999, multiple: true, requeue: true },
      { kind: 'settle', name: 'basic.ack', which: 'settled', requeue: false, position: random.below(12) },
      { name: random.pick(['tx.select', 'tx.commit', 'tx.rollback'] as const) },
      { name: 'confirm.select', noWait: this.#noWait() },
      this.#publish({}, '~missing'),
      this.#publish(properties, ''),
      this.#publish(properties, ''),
    ]
    if (exchange.type === 'headers' || exchange.type === HASH) {
      const table = { 'x-match': 'some' }
      mistakes.push({
        name: 'queue.bind',
        queue: queue.queue,
        exchange: exchange.exchange,
        ...binding,
        arguments: table,
      })
    }
    const mistake = random.pick(mistakes)
    return 'kind' in mistake ? mistake : send(mistake)
  }

  #queue(): string {
    return this.#random.pick(this.#queues).queue
  }

  /** The empty name stands for the queue that the channel has declared last. */
  #readable(): string {
    if (this.#deadLetters === 'forward' && this.#random.chance(0.2)) return DEAD
    return this.#deadLetters === 'none' && this.#random.chance(0.05) ? '' : this.#queue()
  }

  #noWait(): boolean {
    return this.#random.chance(0.15)
  }

  #maybe<T extends object>(probability: number, fields: T): T | Record<string, never> {
    return this.#random.chance(probability) ? fields : {}
  }
}

/** All channels share the built-in exchanges, so their keys need the prefix. */
function keyFor(exchange: string, key: string): string {
  return exchange.startsWith('amq.') ? `~key.${key}` : key
}
