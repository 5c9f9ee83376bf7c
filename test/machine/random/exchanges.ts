/** Exchanges in random logs: the commands about them, and the messages that are published to them. */
import type { ControlCommand, ExchangeBinding } from '../../../wire/frames/control.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { type ExchangeSettings, exchangeKinds } from '../../../wire/model/exchange.ts'
import type { VirtualHostMetadata } from '../../../wire/model/management/metadata.ts'
import { type Chooser, type Draw, type Fields, queueOf, type Rows } from './draws.ts'
import { settingValues } from './settings.ts'

/** The opening declares this exchange as the adapter of SNS would, and subscribes queues to it. */
export const SUBSCRIPTION = { exchange: 'sns', key: '0123456789abcdef' }

const EXCHANGES = [
  SUBSCRIPTION.exchange,
  'x',
  'x',
  'x',
  'y',
  'y',
  'z.z',
  'amq.topic',
  'amq.topic',
  'amq.headers',
  'b.amq.topic',
  'b.amq.match',
]
/** The first two are prefixes of queues and exchanges. */
const HOSTS = ['b', 'b', 'b', 'z', 'x', 'amq']
const KEYS = ['x.y', 'x.y', '', 'x.*', '#', 'x..y', 'x.z', 'c', 's']
const WEIGHTS = ['1', '2', '10', '0']
const ARGUMENTS = [
  { a: 1 },
  { 'x-match': 'any', a: 1, b: null },
  { a: 1, b: 2 },
  {
    'x-match': 'any-with-x',
    'x-first-death-reason': 'rejected',
    'x-last-death-exchange': '',
    'x-last-death-queue': 'c',
  },
].map(headersText)
const HEADERS = [{ a: 1 }, { b: 2, c: 3 }, { a: 1, b: 2 }].map(headersText)
const PROTOCOLS = settingValues.protocol

export const exchangeRows: Rows<
  Extract<ControlCommand, { readonly exchange: string } | { readonly virtualHost: string }>
> = {
  addVirtualHost: ({ random }) => ({
    virtualHost: random.pick(HOSTS),
    adopt: random.maybe(0.7, true, true, false),
    metadata: random.maybe<VirtualHostMetadata>(
      0.5,
      { description: 'd', tags: ['t'] },
      { defaultQueueType: 'quorum' },
      { tags: [] },
      { description: 'd'.repeat(1025) },
    ),
  }),
  removeVirtualHost: ({ random }) => ({ virtualHost: random.pick(HOSTS), keep: random.maybe(0.5, true, true, false) }),
  declareExchange: ({ random }) => ({
    ...drawKind(random),
    delayed: random.maybe(0.3, true, true, false),
    deduplicates: random.maybe(0.3, true, true, false),
    protocol: random.maybe(0.3, ...PROTOCOLS),
    exchange: random.maybe(0.3, 'z.z') ?? random.pick(EXCHANGES),
    durable: random.maybe(0.3, true, false),
    autoDelete: random.maybe(0.3, true, true, false),
    internal: random.maybe(0.4, true, false, false),
    alternate: random.maybe(0.3, ...EXCHANGES),
  }),
  configureExchange: ({ random, model }) => {
    const exchange = random.pick(EXCHANGES)
    const present = model.exchanges.find(({ name }) => name === exchange)?.protocol ?? null
    const ifProtocol = random.maybe(0.6, present, present, null, PROTOCOLS[0]!)
    return { exchange, protocol: random.oneOf(null, ...PROTOCOLS), ifProtocol }
  },
  deleteExchange: ({ random, model }) => ({
    exchange:
      random.maybe(0.5, ...model.exchanges.filter(({ name }) => !name.includes('amq.')))?.name ??
      random.pick(EXCHANGES),
    ifUnused: random.maybe(0.5, true, true, false),
  }),
  bindExchange: (draw) => {
    const { random } = draw
    const known = drawKnownBinding(draw, 0.2)
    if (known === undefined) return { ...drawBinding(draw), ifArguments: random.maybe(0.15, null, null, '{}') }
    const ifArguments = random.oneOf(known.arguments, known.arguments, ARGUMENTS[0], null, undefined)
    return { ...known, arguments: random.maybe(0.8, ...ARGUMENTS), ifArguments }
  },
  unbindExchange: (draw) => drawKnownBinding(draw, 0.7) ?? drawBinding(draw),
}

function drawKnownBinding({ random, model }: Draw, chance: number): Fields<ExchangeBinding> | undefined {
  const way = random.maybe(chance, ...model.bindings)
  if (way === undefined) return undefined
  const [queue, toExchange] = ['#?', '*'].map((marks) => (marks.includes(way.to[0]!) ? way.to.slice(1) : undefined))
  return { exchange: way.from, queue, toExchange, key: way.key, arguments: way.values }
}

function drawKind(random: Chooser): Fields<Pick<ExchangeSettings, 'kind' | 'hashHeader'>> {
  const kind = random.oneOf(...exchangeKinds, 'consistent-hash')
  return { kind, hashHeader: random.maybe(kind === 'consistent-hash' ? 0.6 : 0.03, 'a', 'b') }
}

function queueOrStreamOf(draw: Draw): string {
  return draw.random.maybe(0.3, ...draw.model.streams)?.name ?? queueOf(draw)
}

function drawBinding(draw: Draw): Fields<ExchangeBinding> {
  const { random, model } = draw
  const exchange = random.pick(EXCHANGES)
  const isHashed = model.exchanges.some(({ name, kind }) => name === exchange && kind === 'consistent-hash')
  const toExchange = random.maybe(0.3, ...EXCHANGES)
  return {
    exchange,
    queue: toExchange === undefined ? queueOrStreamOf(draw) : undefined,
    toExchange,
    key:
      random.maybe(exchange === SUBSCRIPTION.exchange ? 0.8 : 0.05, SUBSCRIPTION.key) ??
      random.pick(isHashed && random.chance(0.9) ? WEIGHTS : KEYS),
    arguments: random.maybe(0.4, ...ARGUMENTS),
  }
}

export function drawExchangeDestination(draw: Draw): string {
  const { random } = draw
  if (random.chance(0.1))
    return exchangeDestination({ exchange: '', keys: [queueOrStreamOf(draw), queueOrStreamOf(draw)] })
  if (random.chance(0.05)) return exchangeDestination({ exchange: SUBSCRIPTION.exchange, keys: [SUBSCRIPTION.key] })
  const keys = random.chance(0.15) ? [random.pick(KEYS), random.pick(KEYS)] : [random.pick(KEYS)]
  return exchangeDestination({
    exchange: random.chance(0.1) ? 'b.amq.default' : random.pick(EXCHANGES),
    keys,
    headers: random.maybe(0.6, ...HEADERS),
  })
}
