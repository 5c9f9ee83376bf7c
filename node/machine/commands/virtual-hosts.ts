/** Commands that add and remove virtual hosts (wire/model/virtual-host.ts). */

import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import { RESERVED_EXCHANGES } from '../../../wire/model/exchange.ts'
import { virtualHostMetadataProblem } from '../../../wire/model/management/metadata.ts'
import { DELAY_QUEUE } from '../../../wire/model/names.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import {
  deniedForNewHost,
  isLimitedToKnownHosts,
  prefixOf,
  ROOT_HOST,
  virtualHostProblem,
} from '../../../wire/model/virtual-host.ts'
import type { Fields } from '../entry/msgpack-reader.ts'

import { deleteQueue, isWanted } from '../lifecycle/queues.ts'
import { endForbidden } from '../lifecycle/revocation.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { protectionRejection } from '../state/protection.ts'
import type { Queue, Session, State } from '../state/state.ts'
import { countPatterns } from '../state/users.ts'
import { updateVirtualHost } from './policies.ts'
import { type CommandResult, invalid, limitExceeded, precondition } from './result.ts'

/** Adds the virtual host unless it exists, and sets the given fields of its metadata. */
export function addVirtualHost(context: ApplyContext, _session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { virtualHost: name, adopt = false } = fields
  if (typeof name !== 'string') return invalid('the name of the virtual host is not a string')
  if (typeof adopt !== 'boolean') return invalid('adopt is not a boolean')
  const { metadata } = state.rules.hasMetadata ? fields : {}
  if (metadata === undefined) return addIfMissing(context, name, adopt)
  const { virtualHostMetadata } = state.exchanges
  const merged = isObject(metadata) ? { ...virtualHostMetadata.get(name), ...metadata } : undefined
  const problem = virtualHostMetadataProblem(merged)
  if (problem !== undefined) return invalid(problem)
  const rejection = name === ROOT_HOST ? undefined : addIfMissing(context, name, adopt)
  if (rejection === undefined) virtualHostMetadata.set(name, merged!)
  return rejection
}

function addIfMissing(context: ApplyContext, name: string, adopt: boolean): CommandResult {
  const { state } = context
  const problem = virtualHostProblem(name)
  if (problem !== undefined) return invalid(problem)
  const prefix = prefixOf(name)
  const { exchanges } = state
  if (exchanges.virtualHosts.has(prefix)) return undefined
  if (exchanges.virtualHosts.size >= limits.virtualHostsMax) {
    return limitExceeded(`there are ${limits.virtualHostsMax} virtual hosts already`)
  }
  const reserved = exchangeWith(state, `${prefix}.${RESERVED_EXCHANGES}`)
  if (reserved !== undefined) return precondition(`${reserved} has a name that is reserved in a virtual host`)
  if ((state.streams.get(prefix)?.groups.size ?? 0) > 0) {
    return precondition(`the stream '${prefix}' would stay in '/', so its groups cannot move to the virtual host`)
  }
  const start = `${prefix}.`
  const user = adopt
    ? undefined
    : (queueWith(state, start) ?? exchangeWith(state, start) ?? referrerTo(state, start) ?? overrideWith(state, start))
  if (user !== undefined) {
    return precondition(`the prefix '${start}' is in use by ${user}; with adopt, such names move to the virtual host`)
  }
  state.workUnits += state.queues.size
  const leaving = firstOf(
    'queue',
    [...state.queues.values()].filter((queue) => deadLettersLeave(queue, start)),
  )
  if (leaving !== undefined) {
    return precondition(
      `${leaving} cannot be adopted: its dead letters would go to '/', which its clients could no longer see`,
    )
  }
  const rejection = state.rules.closesNewHosts ? closeToUsers(context, prefix) : undefined
  if (rejection !== undefined) return rejection
  exchanges.addVirtualHost(prefix)
  // Other exchanges may name a built-in exchange of the new virtual host as their alternate, so routes may change.
  state.routes.clear()
  // Queues, streams and exchanges that the new virtual host takes over from `/` lose the policies of `/`.
  if (state.policies.of(ROOT_HOST).length > 0) updateVirtualHost(context, name)
  return undefined
}

/** Denies a new virtual host to the users whose wildcards were meant for `/`. */
function closeToUsers(context: ApplyContext, prefix: string): CommandResult {
  const { state } = context
  const { users } = state
  state.workUnits += users.size + users.patterns
  const changes = [...users]
    .filter(isLimitedToKnownHosts)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((user) => {
      const denied = deniedForNewHost(user, prefix)
      return denied === undefined ? [] : [{ user, denied }]
    })
  const added = changes.reduce((sum, { user, denied }) => sum + countPatterns(denied) - countPatterns(user.denied), 0)
  const isFull = changes.some(({ denied }) =>
    Object.values(denied).some(({ length }) => length > limits.permissionPatternsMax),
  )
  if (isFull || (added > 0 && users.patterns + added > limits.userPatternsMax))
    return limitExceeded('the virtual host cannot be denied to the users with wildcards, who have too many patterns')
  for (const { user, denied } of changes) {
    users.setPermissions(user, user.rights, denied)
    endForbidden(context, user.name)
    context.effects.push({ type: 'userChanged', user: user.name })
  }
  return undefined
}

export function removeVirtualHost(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { virtualHost: name, keep = false } = fields
  if (typeof name !== 'string') return invalid('the name of the virtual host is not a string')
  if (typeof keep !== 'boolean') return invalid('keep is not a boolean')
  const problem = virtualHostProblem(name)
  if (problem !== undefined) return invalid(problem)
  const prefix = prefixOf(name)
  const { exchanges } = state
  if (!exchanges.virtualHosts.has(prefix)) return { code: 'NotFound', message: `there is no virtual host '${name}'` }
  const obstacle = escapedNameOf(state, prefix)
  if (obstacle !== undefined) {
    return precondition(`${obstacle} belongs to '/', whose clients would no longer find it; delete it first`)
  }
  const delayQueue = keep ? undefined : removableDelayQueue(state, session, prefix)
  // Ignore exclusive queues: removing the virtual host closes its connections, which deletes these queues.
  const content = keep
    ? undefined
    : (queueWith(state, `${prefix}.`, (queue) => queue.owner !== undefined || queue === delayQueue) ??
      exchangeWith(state, `${prefix}.`))
  if (content !== undefined) return precondition(`the virtual host '${name}' still has ${content}`)
  const policies = state.policies.of(name)
  if (keep && policies.length > 0) {
    return precondition(`what is kept would lose the policy '${policies[0]!.stored.policy}'; remove the policy first`)
  }
  const referrer = keep ? referrerTo(state, `${prefix}.${RESERVED_EXCHANGES}`) : undefined
  if (referrer !== undefined) {
    return precondition(`${referrer} leads to a built-in exchange of the virtual host, and would drop its messages`)
  }
  if (delayQueue !== undefined) deleteQueue(state, delayQueue)
  const bindings = exchanges.bindings
  exchanges.removeVirtualHost(prefix)
  exchanges.virtualHostMetadata.delete(name)
  state.workUnits += bindings - exchanges.bindings
  state.routes.clear()
  for (const { stored } of policies) state.policies.delete(stored)
  // The removed virtual host's remaining queues and exchanges now belong to `/`, so look up their policies again.
  if (policies.length + state.policies.of(ROOT_HOST).length > 0) updateVirtualHost(context, ROOT_HOST)
  return undefined
}

/**
 * The cluster has created the delay queue, so it goes with its virtual host. Its messages go too only for the management
 * API, whose removal always means all contents, and which may not delete this queue by name.
 */
function removableDelayQueue(state: State, { protocol }: Session, prefix: string): Queue | undefined {
  const queue = state.rules.routesAfterDelay ? state.queues.get(`${prefix}.${DELAY_QUEUE}`) : undefined
  if (queue === undefined || queue.owner !== undefined || (queue.length > 0 && protocol !== Protocol.amqp))
    return undefined
  return isWanted(state, queue) || protectionRejection(state, queue) !== undefined ? undefined : queue
}

/**
 * Looks for a queue or exchange of the virtual host `/` whose name collides with another host's prefix, and describes
 * it for an error message. Such a name is stored with its first dot escaped: `prefix.x` becomes `prefix%2Ex`. If the
 * other host were removed, clients would no longer find the object.
 */
function escapedNameOf(state: State, prefix: string): string | undefined {
  return queueWith(state, `${prefix}%2E`) ?? exchangeWith(state, `${prefix}%2E`)
}

function overrideWith({ overrides }: State, start: string): string | undefined {
  const patterns = [...overrides].map(({ pattern }) => ({ name: pattern }))
  return firstOf(
    'override for',
    patterns.filter(({ name }) => name.startsWith(start)),
  )
}

function queueWith(state: State, start: string, isIgnored?: (queue: Queue) => boolean): string | undefined {
  state.workUnits += state.queues.size + state.streams.size
  const matches = [...state.queues.values()].filter((queue) => queue.name.startsWith(start) && !isIgnored?.(queue))
  const streams = [...state.streams.values()].filter(({ name }) => name.startsWith(start))
  return firstOf('queue', matches) ?? firstOf('stream', streams)
}

function exchangeWith(state: State, start: string): string | undefined {
  state.workUnits += state.exchanges.declared.size
  return firstOf(
    'exchange',
    [...state.exchanges.declared].filter(({ name }) => name.startsWith(start)),
  )
}

/**
 * Looks for a dead-letter route, alternate exchange or policy that points to a name with the prefix `start`. The target
 * need not exist. Returns a description of the first match, for an error message.
 */
function referrerTo(state: State, start: string): string | undefined {
  state.workUnits += state.queues.size + state.exchanges.declared.size + state.overrides.size
  const overrides = [...state.overrides].filter(({ settings }) => deadLetterTarget(settings)?.startsWith(start))
  const queues = [...state.queues.values()].filter(({ settings }) => deadLetterTarget(settings)?.startsWith(start))
  const exchanges = [...state.exchanges.declared].filter(({ alternate }) => alternate.startsWith(start))
  state.workUnits += state.policies.of(ROOT_HOST).length
  const policies = state.policies
    .of(ROOT_HOST)
    .map(({ stored }) => stored)
    .filter(({ targets }) => Object.values(targets).some((name) => name.startsWith(start)))
  return (
    firstOf('dead-letter route of the queue', queues) ??
    firstOf(
      'dead-letter route of the override for',
      overrides.map(({ pattern }) => ({ name: pattern })),
    ) ??
    firstOf('alternate of the exchange', exchanges) ??
    firstOf(
      'target of the policy',
      policies.map(({ policy }) => ({ name: policy })),
    )
  )
}

/** Whether this AMQP queue has the name prefix `start`, but sends its dead letters to a name without that prefix. */
function deadLettersLeave({ name, settings }: Queue, start: string): boolean {
  const { amqp, deadLetter } = settings
  if (amqp === undefined || typeof deadLetter !== 'object' || !('exchange' in deadLetter)) return false
  return name.startsWith(start) && deadLetterTarget(settings)?.startsWith(start) !== true
}

function deadLetterTarget({ deadLetter }: StoredQueueSettings): string | undefined {
  if (typeof deadLetter !== 'object' || !('exchange' in deadLetter)) return undefined
  return deadLetter.exchange === '' ? deadLetter.key : deadLetter.exchange
}

/** Describes the alphabetically first item, so that the error message is independent of the items' order. */
function firstOf(noun: string, items: readonly { readonly name: string }[]): string | undefined {
  if (items.length === 0) return undefined
  return `the ${noun} '${items.reduce((first, each) => (each.name < first.name ? each : first)).name}'`
}
