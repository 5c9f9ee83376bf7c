/** Virtual hosts in the reference model. Their names in these tests are single words that need no escapes. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { ExchangeKind } from '../../../wire/model/exchange.ts'
import { isDelayQueue } from './delayed-exchanges.ts'
import { deleteExchange } from './exchanges.ts'
import { isBuiltIn } from './namespaces.ts'
import { reachesHost } from './permissions.ts'
import { isProtected } from './protection.ts'
import { deleteQueue, isTarget } from './queues.ts'
import { ANY_TEXT, DEAD_LETTERS, type ModelSession, type ModelState } from './state.ts'
import { changed } from './users.ts'

type HostCommand = Extract<ControlCommand, { readonly type: `${string}VirtualHost` }>
type CommandResult = Omit<OutcomeNotice, 'sequence'> | undefined

const builtIn: readonly [string, ExchangeKind][] = [
  ...(['direct', 'fanout', 'topic', 'headers'] as const).map((kind): [string, ExchangeKind] => [kind, kind]),
  ['match', 'headers'],
]

export function applyHostCommand(model: ModelState, session: ModelSession, command: HostCommand): CommandResult {
  const { virtualHost: host } = command
  const metadata = command.type === 'addVirtualHost' && model.machineVersion >= 6 ? command.metadata : undefined
  if ((metadata?.description?.length ?? 0) > 1024) return { code: 'Validation', message: ANY_TEXT }
  const result = metadata && host === '/' ? undefined : addOrRemove(model, session, command)
  if (metadata && !result) model.virtualHostMetadata.set(host, { ...model.virtualHostMetadata.get(host), ...metadata })
  return result
}

function closeToUsers(model: ModelState, host: string): void {
  const [fine, all] = [['read', 'write', 'configure'] as const, `${host}.*.#`]
  for (const user of model.users.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const { rights, password } = user
    const hasWildcard = fine.flatMap((list) => rights[list] ?? []).some((each) => /^(\*|#(\.|$))/.test(each))
    if (rights.admin || !(hasWildcard || password.startsWith('$scrypt-sha'))) continue
    let { denied } = user
    for (const list of [...fine, 'publish'] as const) {
      const own = [...(rights[list] ?? []), ...((list !== 'publish' && rights.queues) || [])]
      const isReached = own.some((each) => !each.startsWith(`${host}.`) && reachesHost(each, host))
      if (!isReached || own.includes(all) || own.includes(`${host}.#`) || denied[list]?.includes(all)) continue
      const added = list === 'publish' ? [all] : [all, DEAD_LETTERS]
      denied = { ...denied, [list]: [...new Set([...(denied[list] ?? []), ...added])] }
    }
    if (denied === user.denied) continue
    model.users = model.users.map((each) => (each === user ? { ...user, denied } : each))
    changed(model, user.name)
  }
}

function addOrRemove(model: ModelState, session: ModelSession, command: HostCommand): CommandResult {
  const { virtualHost: host } = command
  if (['', '/', 'amq', 'meshmq', 'sub'].includes(host)) return { code: 'Validation', message: ANY_TEXT }
  const isInside = (name: string | undefined) => name?.startsWith(`${host}.`) === true
  const exchanges = model.exchanges.filter(({ name }) => isInside(name) && !isBuiltIn(model, name))
  const queues = model.queues.filter(({ name }) => isInside(name))
  const hasStreams = model.streams.some(({ name }) => isInside(name))
  const targets = [
    ...model.exchanges.map(({ alternate }) => alternate),
    ...[...model.queues, ...model.overrides].map(({ settings: { deadLetter: to } }) => {
      return typeof to === 'object' && 'exchange' in to ? to.exchange || to.key : undefined
    }),
    ...model.policies
      .filter(({ virtualHost }) => virtualHost === '/')
      .flatMap(({ definition }) =>
        ['alternate-exchange', 'dead-letter-exchange', 'dead-letter-routing-key'].map((key) => definition[key]),
      )
      .filter((name) => typeof name === 'string'),
  ]
  if (command.type === 'removeVirtualHost') {
    if (!model.virtualHosts.includes(host)) return { code: 'NotFound', message: ANY_TEXT }
    const taken = queues.filter((queue) => {
      const mayGo = session.protocol === 'amqp' || !model.messages.some((each) => each.queue === queue)
      return (
        isDelayQueue(model, queue) && !queue.owner && mayGo && !isProtected(model, queue) && !isTarget(model, queue)
      )
    })
    const isEmpty =
      exchanges.length === 0 &&
      !hasStreams &&
      queues.every((queue) => queue.owner !== undefined || taken.includes(queue))
    const isRoutedTo = targets.some((name) => name?.startsWith(`${host}.amq.`))
    if (command.keep ? isRoutedTo : !isEmpty) return { code: 'Precondition', message: ANY_TEXT }
    const others = model.policies.filter(({ virtualHost }) => virtualHost !== host)
    if (command.keep && others.length < model.policies.length) return { code: 'Precondition', message: ANY_TEXT }
    for (const queue of command.keep ? [] : taken) deleteQueue(model, queue)
    model.policies = others
    model.virtualHostMetadata.delete(host)
    for (const [name] of builtIn) deleteExchange(model, `${host}.amq.${name}`)
    model.virtualHosts = model.virtualHosts.filter((each) => each !== host)
    return undefined
  }
  if (model.virtualHosts.includes(host)) return undefined
  const isNamed = targets.some(isInside) || model.overrides.some(({ pattern }) => isInside(pattern))
  const isInUse = isNamed || hasStreams || exchanges.length + queues.length > 0
  if (exchanges.some(({ name }) => name.startsWith(`${host}.amq.`)) || (isInUse && !command.adopt)) {
    return { code: 'Precondition', message: ANY_TEXT }
  }
  const leaves = queues.some(({ settings: { amqp, deadLetter: to } }) => {
    return amqp !== undefined && typeof to === 'object' && 'exchange' in to && !isInside(to.exchange || to.key)
  })
  const splits = queues.some(({ group }) => group !== undefined && !isInside(group.stream.name))
  if (leaves || splits) return { code: 'Precondition', message: ANY_TEXT }
  if (model.machineVersion >= 10) closeToUsers(model, host)
  model.virtualHosts.push(host)
  for (const [name, kind] of builtIn) model.exchanges.push({ name: `${host}.amq.${name}`, kind })
  return undefined
}
