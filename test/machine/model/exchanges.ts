/** Exchanges of the reference model: lists that are searched anew for each message. */

import { isDeepStrictEqual } from 'node:util'
import type { ControlCommand, ExchangeBinding } from '../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { ExchangeDestination } from '../../../wire/model/destination.ts'
import { hashedBinding, isWeight } from './consistent-hash.ts'
import { patternProblem, queueNameProblem } from './names.ts'
import { isBuiltIn, namedQueues } from './namespaces.ts'
import { has } from './permissions.ts'
import { alternateWithPolicies } from './policies.ts'
import { excessOf, excessOfAttributes, ownerOfBinding, recordedUser } from './quotas.ts'
import { areSettings } from './settings.ts'
import { isOfAmqp, isSharedSource, isSpared } from './spared.ts'
import {
  ANY_TEXT,
  type ModelBinding,
  type ModelExchange,
  type ModelQueue,
  type ModelSession,
  type ModelState,
  type ModelStream,
  matches,
} from './state.ts'

type CommandResult = Omit<OutcomeNotice, 'sequence'>
type ExchangeCommand = Extract<ControlCommand, { readonly exchange: string }>

export const NO_VALUES = '{}'
const defaults = {
  durable: true,
  autoDelete: false,
  internal: false,
  alternate: undefined,
  delayed: false,
  deduplicates: false,
}

export function isExchangeCommand(command: ControlCommand): command is ExchangeCommand {
  return 'exchange' in command
}

export function exchangeNamed(model: ModelState, name: string): ModelExchange | undefined {
  return model.exchanges.find((each) => each.name === name)
}

function rejected(code: NonNullable<CommandResult['code']>): CommandResult {
  return { code, message: ANY_TEXT }
}

export function applyExchangeCommand(
  model: ModelState,
  session: ModelSession,
  command: ExchangeCommand,
): CommandResult | undefined {
  const { exchange: name } = command
  const known = exchangeNamed(model, name)
  const isValid = (protocol: unknown) => protocol === undefined || areSettings({ protocol }, model.machineVersion)
  if (command.type === 'configureExchange' && !isValid(command.protocol)) return rejected('Validation')
  if (command.type === 'declareExchange') {
    const { type, exchange, hashHeader, delayed, deduplicates, protocol, ...settings } = command
    const hasOptions = model.machineVersion >= 5
    const isHashed = settings.kind === 'consistent-hash'
    if (hasOptions ? hashHeader !== undefined && !isHashed : isHashed) return rejected('Validation')
    if (hasOptions && !isValid(protocol)) return rejected('Validation')
    const wanted = {
      name,
      ...settings,
      ...(hasOptions && { ...(hashHeader && { hashHeader }), delayed: delayed ?? false, protocol }),
      deduplicates: (hasOptions ? deduplicates : undefined) ?? known?.deduplicates ?? false,
    }
    if (known !== undefined) return isSame(known, wanted) ? undefined : rejected('Precondition')
    if (isBuiltIn(model, name)) return rejected('Forbidden')
    const excess =
      excessOf(model, session.user, 'exchanges') ?? excessOfAttributes(model, session.user, undefined, protocol)
    if (excess !== undefined) return excess
    model.exchanges.push({ ...wanted, creator: recordedUser(model, session) })
    return undefined
  }
  if (known === undefined) return rejected('NotFound')
  if (command.type === 'configureExchange') {
    if (isBuiltIn(model, name)) return rejected('Forbidden')
    const { protocol, ifProtocol = known.protocol ?? null } = command
    if (!isDeepStrictEqual(known.protocol ?? null, ifProtocol)) return rejected('Conflict')
    const excess = excessOfAttributes(model, known.creator ?? '', known.protocol, protocol)
    if (excess !== undefined) return excess
    known.protocol = protocol ?? undefined
    return undefined
  }
  if (command.type === 'deleteExchange') {
    if (isBuiltIn(model, name)) return rejected('Forbidden')
    if (isOfAmqp(model, session) && known!.protocol !== undefined) return rejected('Precondition')
    if (command.ifUnused && model.bindings.some((way) => way.from === name)) return rejected('Precondition')
    const isGuarded = model.machineVersion >= 10 && session.protocol === 'sdk' && !command.ifUnused
    if (isGuarded && getsDeadLetters(model, name)) return rejected('Precondition')
    deleteExchange(model, name)
    return undefined
  }
  return applyBindingCommand(model, session, command)
}

function isSame(a: ModelExchange, b: ModelExchange): boolean {
  const fields = [
    'kind',
    'durable',
    'autoDelete',
    'internal',
    'alternate',
    'hashHeader',
    'delayed',
    'deduplicates',
  ] as const
  return fields.every((field) => ({ ...defaults, ...a })[field] === { ...defaults, ...b }[field])
}

function applyBindingCommand(
  model: ModelState,
  session: ModelSession,
  {
    type,
    exchange: from,
    queue: name,
    toExchange,
    key,
    arguments: values = NO_VALUES,
    ifArguments,
  }: ExchangeBinding & {
    readonly type: 'bindExchange' | 'unbindExchange'
    readonly ifArguments?: string | null
  },
): CommandResult | undefined {
  const queue = name === undefined ? undefined : model.queueNamed(name)
  const target = queue ?? model.streamNamed(name)
  const isSuspended =
    target === undefined && name !== undefined && !queueNameProblem(name) && isSubscription(model, { from, key })
  if (
    target === undefined &&
    !isSuspended &&
    (toExchange === undefined || exchangeNamed(model, toExchange) === undefined)
  ) {
    return rejected(name !== undefined && queueNameProblem(name) ? 'Validation' : 'NotFound')
  }
  if (queue?.owner !== undefined && queue.owner !== session) return rejected('Precondition')
  if (type === 'bindExchange' && queue?.group !== undefined) return rejected('Precondition')
  if (type === 'unbindExchange' && target && isSharedSource(model, session, from) && isSpared(model, session, target))
    return rejected('Precondition')
  const replaces = ifArguments !== undefined && model.machineVersion >= 5
  if (replaces && from === 'amq.topic') return rejected('Validation')
  if (from === 'amq.topic' && target !== undefined && values === NO_VALUES && patternProblem(key) === undefined) {
    const excess = excessOf(model, target.creator ?? '', queue === undefined ? 'streamBindings' : 'bindings')
    if (excess !== undefined && type === 'bindExchange' && !target.patterns.has(key)) return excess
    if (type === 'bindExchange') target.patterns.add(key)
    else target.patterns.delete(key)
    return undefined
  }
  const way = { from, to: name === undefined ? `*${toExchange}` : `${isSuspended ? '?' : '#'}${name}`, key, values }
  const isAlike = (each: ModelBinding) =>
    each.from === from && [way.to, `?${name}`].includes(each.to) && each.key === key
  const isThere = (each: ModelBinding) => isAlike(each) && each.values === values
  const present = model.bindings.filter(isAlike).map((each) => each.values)
  if (replaces && (ifArguments === null ? present.length > 0 : !present.includes(ifArguments)))
    return rejected('Conflict')
  if (type === 'unbindExchange') removeBindings(model, isThere)
  else if (exchangeNamed(model, from)!.kind === 'consistent-hash' && !isWeight(key)) return rejected('Validation')
  else {
    const isReplacing = replaces || exchangeNamed(model, from)!.protocol !== undefined
    const excess = excessOf(model, ownerOfBinding(model, way), 'bindings')
    if (excess !== undefined && !model.bindings.some(isReplacing ? isAlike : isThere)) return excess
    if (!model.bindings.some(isThere)) model.bindings.push(way)
    model.bindings = model.bindings.map((each) => (isThere(each) ? way : each))
    if (isReplacing) removeBindings(model, (each) => isAlike(each) && !isThere(each))
  }
  return undefined
}

function isSubscription(model: ModelState, { from, key }: Pick<ModelBinding, 'from' | 'key'>): boolean {
  const { protocol, kind, autoDelete } = exchangeNamed(model, from)!
  return (
    model.machineVersion >= 6 &&
    protocol !== undefined &&
    kind === 'direct' &&
    !autoDelete &&
    /^[0-9a-f]{16}$/.test(key)
  )
}

/** A suspended binding leads to `?` and the name of its queue. */
export function suspendBindings(model: ModelState, { name }: ModelQueue): void {
  model.bindings = model.bindings.map((way) =>
    way.to === `#${name}` && isSubscription(model, way) ? { ...way, to: `?${name}` } : way,
  )
}

export function resumeBindings(model: ModelState, { name, creator: user = '' }: ModelQueue): void {
  model.bindings = model.bindings.map((way) => {
    const resumes = way.to === `?${name}` && isSubscription(model, way) && has(model, { user }, 'read', way.from)
    return resumes ? { ...way, to: `#${name}` } : way
  })
}

/** Removes bindings. An auto-delete exchange is deleted with its last outgoing binding. */
export function removeBindings(model: ModelState, isGone: (way: ModelBinding) => boolean): void {
  const gone = model.bindings.filter(isGone)
  model.bindings = model.bindings.filter((way) => !isGone(way))
  for (const { from } of gone) {
    const isLast = !model.bindings.some((way) => way.from === from)
    if (isLast && exchangeNamed(model, from)?.autoDelete) deleteExchange(model, from)
  }
}

export function deleteExchange(model: ModelState, name: string): void {
  model.exchanges = model.exchanges.filter((each) => each.name !== name)
  removeBindings(model, (way) => way.from === name || way.to === `*${name}`)
}

/** Why a publish to this exchange is rejected. */
export function rejectionOfExchange(
  model: ModelState,
  { exchange: name, keys, headers }: ExchangeDestination,
): CommandResult | undefined {
  const exchange = exchangeNamed(model, name)
  if (namesGroup(model, name, keys)) return rejected('Precondition')
  if (namedQueues(model, name, keys) !== undefined) return undefined
  if (exchange === undefined) return rejected('NotFound')
  if (exchange.internal) return rejected('Forbidden')
  return headers === undefined && needsHeaders(model, name, keys) ? rejected('HeadersNeeded') : undefined
}

export function namesGroup(model: ModelState, exchange: string, keys: readonly string[]): boolean {
  return namedQueues(model, exchange, keys)?.some((name) => model.queueNamed(name)?.group !== undefined) === true
}

/** Whether a message without headers comes to an exchange that compares them. */
export function needsHeaders(model: ModelState, exchange: string, keys: readonly string[]): boolean {
  return exchangesReached(model, exchange, keys, NO_VALUES).some((name) => {
    return readsHeaders(exchangeNamed(model, name)!) && model.bindings.some((way) => way.from === name)
  })
}

export function readsHeaders({ kind, hashHeader }: ModelExchange): boolean {
  return kind === 'headers' || hashHeader !== undefined
}

/** All queues that a message reaches from the exchange. */
export function queuesReached(model: ModelState, destination: ExchangeDestination): ModelQueue[] {
  return reachedAmong(model.queues, model, destination)
}

/** All streams that a message reaches from the exchange. */
export function streamsReached(model: ModelState, destination: ExchangeDestination): ModelStream[] {
  return reachedAmong(model.streams, model, destination)
}

function reachedAmong<T extends ModelQueue | ModelStream>(
  all: readonly T[],
  model: ModelState,
  { exchange, keys, headers = NO_VALUES }: ExchangeDestination,
): T[] {
  const names = namedQueues(model, exchange, keys)
  if (names !== undefined) return all.filter(({ name }) => names.includes(name))
  const reached = exchangesReached(model, exchange, keys, headers)
  const bindings = reached.flatMap((name) => matchingBindings(model, name, keys, headers))
  return all.filter(({ name, patterns }) => {
    const hasTopic = keys.some((key) => [...patterns].some((pattern) => matchesKey(pattern, key)))
    return bindings.some(({ to }) => to === `#${name}`) || (reached.includes('amq.topic') && hasTopic)
  })
}

/** Whether other exchanges pass the message on to `amq.topic`. */
export function reachesTopics(model: ModelState, { exchange, keys, headers }: ExchangeDestination): boolean {
  return exchangesReached(model, exchange, keys, headers ?? NO_VALUES).includes('amq.topic')
}

/** Whether the message reaches `amq.topic` with a key that would not take the last step there by itself. */
export function carriesUnauthorizedKey(
  model: ModelState,
  { exchange, keys, headers = NO_VALUES }: ExchangeDestination,
): boolean {
  const reached = exchangesReached(model, exchange, keys, headers)
  const passes = (key: string) =>
    reached.some((name) => {
      // An exchange that hashes passes any key on, so its binding needed the right for all topics.
      const some = exchangeNamed(model, name)!.kind === 'consistent-hash' ? keys : [key]
      const isBound = matchingBindings(model, name, some, headers).some(({ to }) => to === '*amq.topic')
      return isBound || alternateWithPolicies(model, exchangeNamed(model, name)!) === 'amq.topic'
    })
  return exchange !== 'amq.topic' && reached.includes('amq.topic') && !keys.every(passes)
}

function exchangesReached(model: ModelState, from: string, keys: readonly string[], headers: string): string[] {
  const reached = [from].filter((name) => exchangeNamed(model, name) !== undefined)
  for (let i = 0; i < reached.length; i++) {
    const bindings = matchingBindings(model, reached[i]!, keys, headers)
    const alternate = alternateWithPolicies(model, exchangeNamed(model, reached[i]!)!)
    const next = bindings.flatMap(({ to }) => (to.startsWith('*') ? [to.slice(1)] : []))
    if (bindings.length === 0 && alternate !== undefined && exchangeNamed(model, alternate)) next.push(alternate)
    for (const name of next) if (!reached.includes(name)) reached.push(name)
  }
  return reached
}

function matchingBindings(model: ModelState, name: string, keys: readonly string[], headers: string): ModelBinding[] {
  const { kind, hashHeader } = exchangeNamed(model, name)!
  if (kind === 'consistent-hash') {
    const value = hashHeader === undefined ? keys.join('\0') : String(JSON.parse(headers)[hashHeader] ?? '')
    return hashedBinding(
      model.bindings.filter(({ from }) => from === name),
      value,
    )
  }
  return model.bindings.filter(({ from, to, key: bound, values }) => {
    if (from !== name || to.startsWith('?')) return false
    if (kind === 'headers') return matchesHeaders(JSON.parse(values), JSON.parse(headers))
    return kind === 'fanout' || keys.some((key) => (kind === 'direct' ? key === bound : matchesKey(bound, key)))
  })
}

function matchesKey(pattern: string, key: string): boolean {
  const [words, topic] = [pattern, key].map((text) => (text === '' ? [] : text.split('.')))
  return matches(words!, topic!)
}

/** For values that JSON has. */
function matchesHeaders(wanted: Record<string, unknown>, headers: Record<string, unknown>): boolean {
  const { 'x-match': way = 'all', ...others } = wanted
  const names = Object.keys(others).filter((name) => !name.startsWith('x-') || String(way).endsWith('-with-x'))
  const equal = names.filter((name) => name in headers && [headers[name], null].includes(others[name] as null))
  return String(way).startsWith('any') ? equal.length > 0 : equal.length === names.length
}

/** Whether the dead letters of a queue can reach the exchange, whatever their keys. */
function getsDeadLetters(model: ModelState, exchange: string): boolean {
  return model.queues.some((queue) => {
    const route = model.settingOf(queue, 'deadLetter')
    if (typeof route !== 'object' || 'drop' in route) return false
    return reachedFrom(model, 'topic' in route ? 'amq.topic' : route.exchange).has(`*${exchange}`)
  })
}

export function reachedFrom(model: ModelState, exchange: string | undefined): Set<string> {
  const reached = new Set([`*${exchange}`])
  for (const each of reached) for (const { from, to } of model.bindings) if (`*${from}` === each) reached.add(to)
  return reached
}
