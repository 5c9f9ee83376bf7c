/** Commands that make, configure, bind and delete exchanges. */

import type { ExchangeBinding } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import {
  type ExchangeSettings,
  exchangeKinds,
  RESERVED_EXCHANGES,
  TOPICS_EXCHANGE,
} from '../../../wire/model/exchange.ts'
import { exchangeNameProblem, patternProblem, queueNameProblem, routingKeyProblem } from '../../../wire/model/names.ts'
import { type ProtocolSettings, protocolProblem } from '../../../wire/model/queue-settings.ts'
import { Namespace } from '../../../wire/model/virtual-host.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { bind, bindingLimitRejection, unbindExchange as removeBinding, unbind } from '../lifecycle/queues.ts'
import { endDeniedReads } from '../lifecycle/revocation.ts'
import { weightProblem } from '../matchers/consistent-hash.ts'
import { argumentsProblem, matchProblem } from '../matchers/header-matcher.ts'
import { noSuchExchange } from '../routing/exchanges.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { AbsentQueue, Exchange, ownerOf } from '../state/exchanges.ts'
import type { Rejection } from '../state/outcomes.ts'
import { countedBytesOf, countProtocolWork, protocolConflict, protocolExcess } from '../state/protocol-settings.ts'
import { quotaRejection } from '../state/quotas.ts'
import { type Queue, type QueueBinding, type QueueExchange, type Session, type State, Stream } from '../state/state.ts'
import { deadLetterExchangeRejection } from './deletion/in-use.ts'
import { foreignBindingRejection, foreignExchangeRejection, recordBinding } from './deletion/protocol-use.ts'
import { boundGroup, type CommandResult, invalid, limitExceeded, noSuchQueue, notYours } from './result.ts'
import { addStreamBinding, removeStreamBinding } from './streams/streams.ts'

const flags = ['durable', 'autoDelete', 'internal'] as const
const compared = ['kind', ...flags, 'alternate', 'hashHeader', 'delayed'] as const
const noOptions = { hashHeader: undefined, delayed: undefined, deduplicates: undefined, protocol: undefined }

export function declareExchange(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { exchange: name, kind, alternate } = fields
  if (typeof name !== 'string') return invalid('the exchange name is not a string')
  const problem = exchangeNameProblem(name)
  if (problem !== undefined) return invalid(problem)
  const kinds = exchangeKinds.filter((each) => each !== 'consistent-hash' || state.rules.hasExchangeOptions)
  if (!kinds.some((known) => known === kind)) return invalid(`kind is none of ${kinds.join(', ')}`)
  if (flags.some((flag) => !['boolean', 'undefined'].includes(typeof fields[flag]))) {
    return invalid('a setting of the exchange is not a boolean')
  }
  if (alternate !== undefined) {
    if (typeof alternate !== 'string') return invalid('the alternate exchange is not a string')
    const problem = exchangeNameProblem(alternate)
    if (problem !== undefined) return invalid(`alternate: ${problem}`)
  }
  const settings: Fields = state.rules.hasExchangeOptions ? fields : { ...fields, ...noOptions }
  const badOption = optionsProblem(settings)
  if (badOption !== undefined) return invalid(badOption)
  const creator = state.rules.countsUsage ? session.user : ''
  const declared: QueueExchange = new Exchange(name, { ...(settings as unknown as ExchangeSettings), creator })
  const existing = state.exchanges.get(name)
  if (existing !== undefined) return differenceOf(existing, declared, settings.deduplicates !== undefined)
  if (name.startsWith(reservedStart(state, name))) return reserved(state, name)
  if (state.exchanges.declared.size >= limits.exchangesMax) {
    return limitExceeded(`there are ${limits.exchangesMax} exchanges already`)
  }
  const protocol = settings.protocol as ProtocolSettings | undefined
  const excess = quotaRejection(state, creator, 'exchanges') ?? protocolExcess(state, creator, undefined, protocol)
  if (excess !== undefined) return excess
  state.exchanges.add(declared)
  state.exchanges.setProtocol(declared, protocol, countedBytesOf(protocol))
  // The new exchange may be the alternate of another one, so cached routes may be outdated.
  state.routes.clear()
  endDeniedReads(context, declared)
  return undefined
}

function optionsProblem({ kind, hashHeader, delayed, deduplicates, protocol }: Fields): string | undefined {
  const problem = protocol === undefined ? undefined : protocolProblem('protocol', protocol)
  if (problem !== undefined) return problem
  if (deduplicates !== undefined && typeof deduplicates !== 'boolean') return 'deduplicates is not a boolean'
  if (delayed !== undefined && typeof delayed !== 'boolean') return 'delayed is not a boolean'
  if (hashHeader === undefined) return undefined
  if (kind !== 'consistent-hash') return 'only a consistent-hash exchange has hashHeader'
  const isName = typeof hashHeader === 'string' && hashHeader !== '' && routingKeyProblem(hashHeader) === undefined
  return isName ? undefined : 'hashHeader is not the name of a header'
}

function differenceOf(existing: QueueExchange, declared: QueueExchange, comparesDedup: boolean): Rejection | undefined {
  const names = comparesDedup ? ([...compared, 'deduplicates'] as const) : compared
  const setting = names.find((name) => existing[name] !== declared[name])
  if (setting === undefined) return undefined
  const message = `the exchange '${existing.name}' has ${setting} '${existing[setting]}', not '${declared[setting]}'`
  return { code: 'Precondition', message }
}

export function configureExchange({ state }: ApplyContext, _session: Session, fields: Fields): CommandResult {
  const { exchange: name, ifProtocol } = fields
  if (typeof name !== 'string') return invalid('the exchange name is not a string')
  const problem = fields.protocol === null ? undefined : protocolProblem('protocol', fields.protocol)
  if (problem !== undefined) return invalid(problem)
  const exchange = state.exchanges.get(name)
  if (exchange === undefined) return noSuchExchange(name)
  if (exchange.isBuiltIn) return reserved(state, name)
  countProtocolWork(state, exchange.protocol)
  const protocol = (fields.protocol ?? undefined) as ProtocolSettings | undefined
  const conflict = ifProtocol === undefined ? undefined : protocolConflict(exchange.protocol, ifProtocol)
  const rejection = conflict ?? protocolExcess(state, exchange.creator, exchange.protocol, protocol)
  if (rejection === undefined) state.exchanges.setProtocol(exchange, protocol, countedBytesOf(protocol))
  return rejection
}

export function deleteExchange(
  { state }: ApplyContext,
  session: Session,
  { exchange: name, ifUnused }: Fields,
): CommandResult {
  if (typeof name !== 'string') return invalid('the exchange name is not a string')
  if (ifUnused !== undefined && typeof ifUnused !== 'boolean') return invalid('ifUnused is not a boolean')
  const exchange = state.exchanges.get(name)
  if (exchange === undefined) return noSuchExchange(name)
  if (exchange.isBuiltIn) return reserved(state, name)
  const rejection =
    foreignExchangeRejection(state, session, exchange) ??
    (ifUnused ? undefined : deadLetterExchangeRejection(state, session, exchange))
  if (rejection !== undefined) return rejection
  if (ifUnused && exchange.bindings.size > 0) {
    return { code: 'Precondition', message: `the exchange '${name}' is in use: bindings lead from it` }
  }
  const bindings = state.exchanges.bindings
  state.exchanges.delete(exchange)
  state.workUnits += bindings - state.exchanges.bindings
  state.routes.clear()
  return undefined
}

function reservedStart({ exchanges }: State, name: string): string {
  const { prefix } = Namespace.of(name, exchanges.virtualHosts)
  return prefix === undefined ? RESERVED_EXCHANGES : `${prefix}.${RESERVED_EXCHANGES}`
}

function reserved(state: State, name: string): Rejection {
  return {
    code: 'Forbidden',
    message: `the exchange '${name}' belongs to the cluster, as all whose names begin with '${reservedStart(state, name)}'`,
  }
}

export function bindExchange(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const binding = bindingOf(context.state, session, fields)
  if ('code' in binding) return binding
  const result = addBinding(context, session, binding, fields)
  if (result === undefined || !('code' in result)) recordBinding(context.state, session, binding)
  return result
}

function addBinding(context: ApplyContext, session: Session, binding: QueueBinding, fields: Fields): CommandResult {
  const { state } = context
  const { to } = binding
  if ('group' in to && to.group !== undefined) return boundGroup(to.name)
  const ifArguments = state.rules.hasExchangeOptions ? fields.ifArguments : undefined
  // Adapters store a binding's settings in its arguments. So on an adapter's exchange, binding again with other
  // arguments replaces the existing binding. An import of definitions relies on that.
  const replaces = ifArguments !== undefined || binding.from.protocol !== undefined
  const replaced = replaces ? replacedBy(state, binding, ifArguments) : []
  if ('code' in replaced) return replaced
  if (isOfTopics(binding)) {
    if (to instanceof Stream) return addStreamBinding(context, session, { stream: to.name, pattern: binding.key })
    const full = bind(state, to as Queue, binding.key)
    if (full === undefined) endDeniedReads(context, to as Queue)
    return full === undefined ? undefined : limitExceeded(full)
  }
  const problem = conditionProblem(binding)
  if (problem !== undefined) return invalid(problem)
  if (!state.exchanges.has(binding)) {
    const full =
      replaced.length > 0
        ? undefined
        : bindingLimitRejection(state, to instanceof Exchange ? undefined : to, ownerOf(binding))
    if (full !== undefined) return limitExceeded(full)
    state.exchanges.bind(binding)
    state.routes.clear()
  }
  // Remove the replaced bindings only now, since an auto-delete exchange is deleted with its last binding.
  for (const each of replaced) if (each.arguments !== binding.arguments) removeBinding(state, each)
  if (!(to instanceof AbsentQueue)) removeSuspended(state, binding)
  if (!(to instanceof AbsentQueue)) endDeniedReads(context, to)
  return undefined
}

function removeSuspended(state: State, binding: QueueBinding): void {
  if (binding.to instanceof Exchange) return
  state.exchanges.unbind({ ...binding, to: state.exchanges.absentQueue(binding.to.name) })
}

/**
 * Returns the bindings that a new binding replaces: all active or suspended bindings with the same exchange, target and
 * key.
 *
 * `ifArguments` makes this a compare-and-set. A string requires that one of these bindings has those arguments, and
 * null requires that no such binding exists. Otherwise the result is a `Conflict`.
 */
function replacedBy(state: State, { from, to, key }: QueueBinding, ifArguments: Value): QueueBinding[] | Rejection {
  if (typeof (ifArguments ?? '') !== 'string') return invalid('ifArguments is neither a text nor null')
  if (from.name === TOPICS_EXCHANGE && ifArguments !== undefined)
    return invalid(`a binding from ${TOPICS_EXCHANGE} cannot replace others`)
  const targets: QueueBinding['to'][] =
    to instanceof Exchange ? [to] : [...new Set([to, state.exchanges.absentQueue(to.name)])]
  // Search the shorter of two lists: the bindings with this key, or those to this target.
  const [withKey, toTarget] = [from.withKey(key), targets.reduce((sum, each) => sum + state.exchanges.countTo(each), 0)]
  const isKeyRarer = withKey !== undefined && withKey.size < toTarget
  const all = isKeyRarer ? [...withKey] : targets.flatMap((target) => [...state.exchanges.leadingTo(target)])
  state.workUnits += state.rules.indexesReplacedBindings ? all.length : toTarget
  const alike = all.filter((each) => each.from === from && each.key === key && targets.includes(each.to))
  const isMet = ifArguments === null ? alike.length === 0 : alike.some((each) => each.arguments === ifArguments)
  return isMet || ifArguments === undefined ? alike : { code: 'Conflict', message: 'the binding has changed meanwhile' }
}

function conditionProblem({ from, key, arguments: values }: QueueBinding): string | undefined {
  if (from.kind === 'headers') return matchProblem(values)
  return from.kind === 'consistent-hash' ? weightProblem(key) : undefined
}

export function unbindExchange(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const binding = bindingOf(state, session, fields)
  if ('code' in binding) return binding
  const foreign = foreignBindingRejection(state, session, binding)
  if (foreign !== undefined) return foreign
  const { to, key } = binding
  removeSuspended(state, binding)
  if (!isOfTopics(binding)) removeBinding(state, binding)
  else if (to instanceof Stream) return removeStreamBinding(context, session, { stream: to.name, pattern: key })
  else unbind(state, to as Queue, key)
  return undefined
}

/**
 * Whether the binding is from `amq.topic` and equals an SDK binding to a topic pattern, so that it is stored as one.
 */
function isOfTopics({ from, to, key, arguments: values }: QueueBinding): boolean {
  if (to instanceof Exchange) return false
  return from.name === TOPICS_EXCHANGE && values === NO_HEADERS && patternProblem(key) === undefined
}

function bindingOf(state: State, session: Session, fields: Fields): QueueBinding | Rejection {
  const { exchange: name, key, arguments: values = NO_HEADERS } = fields as { [K in keyof ExchangeBinding]?: unknown }
  if (typeof name !== 'string') return invalid('the exchange name is not a string')
  if (typeof key !== 'string') return invalid('the routing key is not a string')
  if (typeof values !== 'string') return invalid('the arguments of the binding are not a text')
  if (values.length > limits.bindingArgumentCharsMax) return invalid('the arguments of the binding are too long')
  const problem = routingKeyProblem(key) ?? argumentsProblem(values)
  if (problem !== undefined) return invalid(problem)
  const from = state.exchanges.get(name)
  if (from === undefined) return noSuchExchange(name)
  const to = absentTargetOf(state, from, key, fields) ?? targetOf(state, session, fields)
  return 'code' in to ? to : { from, to, key, arguments: values }
}

/**
 * Returns a placeholder target if an SNS subscription names a queue that does not exist. The binding is then suspended.
 */
function absentTargetOf(state: State, from: QueueExchange, key: string, fields: Fields): AbsentQueue | undefined {
  const { queue: name, toExchange } = fields
  if (!state.rules.suspendsBindings || !from.isSubscriptionKey(key)) return undefined
  if (typeof name !== 'string' || toExchange !== undefined || queueNameProblem(name) !== undefined) return undefined
  return state.queues.has(name) || state.streams.has(name) ? undefined : state.exchanges.absentQueue(name)
}

function targetOf(state: State, session: Session, { queue: name, toExchange }: Fields): QueueBinding['to'] | Rejection {
  if (typeof toExchange === 'string' && name === undefined) {
    return state.exchanges.get(toExchange) ?? noSuchExchange(toExchange)
  }
  if (typeof name !== 'string' || toExchange !== undefined)
    return invalid('a binding leads to one queue or one exchange')
  const queue = state.queues.get(name)
  if (queue === undefined) return state.streams.get(name) ?? noSuchQueue(name)
  return queue.owner !== undefined && queue.owner !== session ? notYours(queue) : queue
}
