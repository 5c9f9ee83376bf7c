/** Exchanges in random logs: the commands about them, and the messages that are published to them. */
import type { ControlCommand, ExchangeBinding } from '../../../wire/frames/control.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { exchangeKinds } from '../../../wire/model/exchange.ts'
import { type Draw, type Fields, queueOf, type Rows } from './draws.ts'

const EXCHANGES = ['x', 'x', 'x', 'y', 'y', 'z.z', 'amq.topic', 'amq.topic', 'amq.headers']
const KEYS = ['x.y', 'x.y', '', 'x.*', '#', 'x..y', 'x.z']
const ARGUMENTS = [{ a: 1 }, { 'x-match': 'any', a: 1, b: null }, { a: 1, b: 2 }].map(headersText)
const HEADERS = [{ a: 1 }, { b: 2, c: 3 }, { a: 1, b: 2 }].map(headersText)

export const exchangeRows: Rows<Extract<ControlCommand, { readonly exchange: string }>> = {
  declareExchange: ({ dice }) => ({
    exchange: dice.pick(EXCHANGES),
    kind: dice.pick(exchangeKinds),
    durable: dice.maybe(0.3, true, false),
    autoDelete: dice.maybe(0.3, true, true, false),
    internal: dice.maybe(0.4, true, false, false),
    alternate: dice.maybe(0.3, ...EXCHANGES),
  }),
  deleteExchange: ({ dice }) => ({ exchange: dice.pick(EXCHANGES), ifUnused: dice.maybe(0.5, true, true, false) }),
  bindExchange: drawBinding,
  unbindExchange: (draw) => {
    const way = draw.dice.maybe(0.7, ...draw.model.ways)
    if (way === undefined) return drawBinding(draw)
    const [queue, toExchange] = ['#', '*'].map((mark) => (way.to[0] === mark ? way.to.slice(1) : undefined))
    return { exchange: way.from, queue, toExchange, key: way.key, arguments: way.values }
  },
}

function drawBinding(draw: Draw): Fields<ExchangeBinding> {
  const { dice } = draw
  const toExchange = dice.maybe(0.3, ...EXCHANGES)
  return {
    exchange: dice.pick(EXCHANGES),
    queue: toExchange === undefined ? queueOf(draw) : undefined,
    toExchange,
    key: dice.pick(KEYS),
    arguments: dice.maybe(0.4, ...ARGUMENTS),
  }
}

export function drawExchangeDestination(draw: Draw): string {
  const { dice } = draw
  if (dice.chance(0.1)) return exchangeDestination({ exchange: '', keys: [queueOf(draw), queueOf(draw)] })
  const keys = dice.chance(0.15) ? [dice.pick(KEYS), dice.pick(KEYS)] : [dice.pick(KEYS)]
  return exchangeDestination({ exchange: dice.pick(EXCHANGES), keys, headers: dice.maybe(0.6, ...HEADERS) })
}
