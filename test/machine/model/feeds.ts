/** Where the bindings of the reference model can lead the records of a stream. */
import { alternateWithPolicies } from './policies.ts'
import { type ModelQueue, type ModelState, type ModelStream, matches } from './state.ts'

const exchangeNamed = (model: ModelState, name: string) => model.exchanges.find((each) => each.name === name)
const matchesKey = (pattern: string, stream: string) => matches(pattern.split('.'), stream.split('.'))

function fits(model: ModelState, stream: string, from: string, key: string): boolean {
  const { kind } = exchangeNamed(model, from)!
  return kind === 'direct' ? key === stream : kind !== 'topic' || matchesKey(key, stream)
}

export function canPass(model: ModelState, stream: string, exchange: string, key?: string): boolean {
  const reached = new Set(['amq.topic'])
  for (const name of reached) {
    for (const each of model.bindings)
      if (each.from === name && each.to[0] === '*' && fits(model, stream, name, each.key)) reached.add(each.to.slice(1))
    const alternate = alternateWithPolicies(model, exchangeNamed(model, name)!)
    if (alternate !== undefined && exchangeNamed(model, alternate)) reached.add(alternate)
  }
  return reached.has(exchange) && (key === undefined || fits(model, stream, exchange, key))
}

export function feeds(model: ModelState, stream: string, { name, patterns }: ModelQueue | ModelStream): boolean {
  return (
    [...patterns].some((each) => matchesKey(each, stream)) ||
    model.bindings.some(({ from, to, key }) => to === `#${name}` && canPass(model, stream, from, key))
  )
}

export function mayHoldMessages(model: ModelState, name: string): boolean {
  const stream = model.queueNamed(name)?.group?.stream ?? model.streams.find((each) => each.name === name)
  if (stream === undefined) return model.messages.some(({ queue }) => queue.name === name)
  return stream.delayed.length > 0 || stream.partitions.some(({ messages }) => messages.length > 0)
}
