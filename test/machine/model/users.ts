/** Users of the reference model: the table of users, what each session may do, and what a change of permissions revokes. */

import { isDeepStrictEqual } from 'node:util'
import type { ControlCommand, ExchangeBinding } from '../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { FinePermission } from '../../../wire/model/permissions/types.ts'
import { isRefused, mayDeadLetterTo } from './authors.ts'
import { mayPassOn } from './claims.ts'
import { reachesTopics, rejectionOfExchange, removeBindings } from './exchanges.ts'
import { mayHoldMessages } from './feeds.ts'
import {
  destinedExchange,
  destinedQueue,
  exchangeNameProblem,
  isLoginName,
  isPermission,
  patternProblem,
  queueNameProblem,
} from './names.ts'
import { namedQueues } from './namespaces.ts'
import {
  has,
  isFedByDenied,
  mayDelete,
  mayHaveLettersOf,
  mayPublishToExchange,
  maySee,
  mayStoreOn,
  maySubscribe,
  passesDenied,
} from './permissions.ts'
import { hasClaim, nameOf, userOf } from './principals.ts'
import { mayUse, owns } from './queue-use.ts'
import { isTarget } from './queues.ts'
import { cancelForbidden, consumersOf, stopForbiddenTransfers } from './revocation.ts'
import type { ModelCommand } from './state.ts'
import {
  ANY_TEXT,
  DEAD_LETTERS,
  type ModelQueue,
  type ModelSession,
  type ModelState,
  type ModelUser,
  matches,
} from './state.ts'
import { mayUseStream } from './streams.ts'

type CommandResult = Omit<OutcomeNotice, 'sequence'>
type CommandOf<T extends ControlCommand['type']> = Extract<ControlCommand, { readonly type: T }>

const TOPICS = 'amq.topic'
/** The valid password hashes of random commands. */
export const HASHES = ['p', 'q'].map((letter) => `$scrypt$ln=14,r=8,p=5$${'s'.repeat(22)}$${letter.repeat(43)}`)
/** The valid ids of access keys in random commands. */
export const ACCESS_KEYS = ['A', 'B', '7'].map((letter) => letter.repeat(20))
/** The valid trust rules of random commands, and whether each matches `IDENTITY`. */
export const TRUST_RULES: Readonly<Record<string, boolean>> = {
  'corp:groups=ops': true,
  'corp:groups=ops&sub=ann': true,
  'corp:groups=ops&sub=bob': false,
  'k8s:sub=ann': false,
}
/** Valid from version 10 on. It does not match `IDENTITY`. */
export const AUTHORITY_RULE = 'certificate:ca=clients&o=Acme&ou=shop'
export const IDENTITY = { issuer: 'corp', claims: { sub: 'ann', groups: ['staff', 'ops'] } }
/** Not valid from version 10 on. */
export const MISPLACED = '{{sub}}.y'
/** Valid from version 6 on. */
export const VERIFIERS = ['$scram$i=4096', ...[22, 43, 43, 86, 86].map((length) => 'v'.repeat(length))].join('$')
/** Valid from version 5 on. */
export const WRAPPED_HASH = `$scrypt-sha256$ln=14,r=8,p=5$${'s'.repeat(22)}$${'w'.repeat(43)}`

function rejected(code: NonNullable<CommandResult['code']>): CommandResult {
  return { code, message: ANY_TEXT }
}

/** Whether the session may redrive the dead letters of all queues. */
export function mayRedriveAll(model: ModelState, session: ModelSession, command: CommandOf<'redrive'>): boolean {
  const to = command.to ?? command.origin
  const mayGo = to === undefined ? has(model, session, 'manage') : mayName(model, session, 'write', to)
  return mayName(model, session, 'read', command.queue) && mayGo
}

function mayRedriveOwn(
  model: ModelState,
  session: ModelSession,
  { queue, to, origin }: CommandOf<'redrive'>,
  permission: FinePermission = 'read',
): boolean {
  const source = model.queueNamed(queue)
  const { rights } = userOf(model, session.user) ?? {}
  const hasAny = rights?.queues ?? rights?.[permission]
  const isOpen =
    mayName(model, session, permission, queue) ||
    (hasAny !== undefined && source !== undefined && isTarget(model, source))
  const isItsOwn =
    origin === undefined ||
    queueNameProblem(origin) !== undefined ||
    mayHaveLettersOf(model, session.user, origin, undefined, to === undefined ? 'write' : 'read')
  return model.machineVersion >= 5 && isOpen && isItsOwn && mayName(model, session, 'write', to)
}

/** Whether an operator may choose where the dead letters of these queues go. */
function mayRedirect(model: ModelState, session: ModelSession, { queues, settings }: CommandOf<'overrideSettings'>) {
  const to = settings?.deadLetter ?? { drop: true }
  if (model.machineVersion < 5 || patternProblem(queues) !== undefined) return true
  if (typeof to === 'string' && queueNameProblem(to) !== undefined) return true
  if (to === false ? !has(model, session, 'read', DEAD_LETTERS) : typeof to === 'object' && 'drop' in to) return true
  const groups = model.queues.filter(({ name, group }) => group && matches(queues.split('.'), name.split('.')))
  if (model.machineVersion >= 7 && groups.some(({ name }) => !has(model, session, 'read', name))) return false
  return model.queueNamed(queues)?.owner
    ? mayHaveLettersOf(model, session.user, queues)
    : has(model, session, 'read', queues)
}

function isOwnPassword(model: ModelState, session: ModelSession, command: CommandOf<'setUser'>): boolean {
  const { user, password, tokens, accessKeys, rights, denied, quotas } = command
  const metadata = model.machineVersion < 6 ? {} : command.metadata
  const trust = model.machineVersion < 9 ? {} : command.trust
  const isAlone =
    Object.keys({ ...tokens, ...trust, ...accessKeys, ...rights, ...denied, ...quotas, ...metadata }).length === 0
  const isOwn = user === session.user && userOf(model, user) !== undefined
  return model.machineVersion >= 5 && isOwn && isAlone && !session.isTrusted && typeof password === 'string'
}

/** An invalid name needs no permission, since the command rejects it. */
function mayName(
  model: ModelState,
  session: ModelSession,
  permission: FinePermission,
  name: string | undefined,
): boolean {
  return name === undefined || queueNameProblem(name) !== undefined || mayUse(model, session, permission, name)
}

export function mayRespond(model: ModelState, session: ModelSession, topic: string): boolean {
  return has(model, session, 'respond', topic)
}

/** Whether the session may publish to the topic, queue or exchange. */
export function mayPublish(model: ModelState, session: ModelSession, destination: string): boolean {
  if (session.user === '') return true
  const queue = destinedQueue(destination)
  if (queue !== undefined) return mayUse(model, session, 'write', queue)
  const way = destinedExchange(destination) ?? { exchange: TOPICS, keys: [destination] }
  const { exchange, keys } = way
  const names = namedQueues(model, exchange, keys)
  if (names !== undefined) return names.every((name) => mayUse(model, session, 'write', name))
  if (exchange !== TOPICS && !mayPublishToExchange(model, session, exchange)) return false
  const arrives =
    model.machineVersion >= 5 && rejectionOfExchange(model, way) === undefined && reachesTopics(model, way)
  return (exchange === TOPICS || arrives ? keys : []).every((topic) => mayStoreOn(model, session, topic))
}

/** Whether the session has the permissions for the command. An invalid name needs none, since the command rejects it. */
export function mayCommand(model: ModelState, session: ModelSession, command: ModelCommand): boolean {
  // The commands about consumer groups check their own permissions.
  if (session.user === '' || 'group' in command) return true
  const may = (permission: FinePermission) => (name: string | undefined) => mayName(model, session, permission, name)
  const [reads, writes, configures] = [may('read'), may('write'), may('configure')]
  const deletes = (name: string, kind?: 'stream') =>
    queueNameProblem(name) === undefined ? mayDelete(model, session, name, kind) : has(model, session, 'manage')
  const mayForward = (queue: string, to: Parameters<typeof mayDeadLetterTo>[2]) =>
    !to ||
    (typeof to === 'object' && 'drop' in to) ||
    (reads(queue) && mayDeadLetterTo(model, session, to) && mayPassOn(model, session, to))
  /** Subscriptions make queues of this form for themselves. */
  const isFree = (name: string) => /^sub\.[^.]+$/.test(name) && model.queueNamed(name) === undefined
  if (command.type === 'unbind' || command.type === 'unbindExchange' || command.type === 'unbindStream') {
    const name = command.type === 'unbindStream' ? command.stream : command.queue!
    if (mayHoldMessages(model, name) && isFedByDenied(model, session, name)) return false
  }
  const isTransfer = command.type === 'move' || command.type === 'redrive' || command.type === 'redriveMessages'
  if (isTransfer && !mayPassOn(model, session, command.to)) return false
  if (command.type === 'deleteExchange' && passesDenied(model, session, command.exchange)) return false
  switch (command.type) {
    case 'cancel':
    case 'unlisten':
    case 'limitChannel':
    case 'removeStreamReader':
    case 'reportPositions':
    case 'closeSession':
      return true
    case 'setUser':
      return has(model, session, 'admin') || isOwnPassword(model, session, command)
    case 'removeUser':
    case 'setLimit':
    case 'setResidentPrefixes':
    case 'protect':
    case 'unprotect':
    case 'recordBackup':
    case 'addVirtualHost':
    case 'removeVirtualHost':
      return has(model, session, 'admin')
    case 'declareQueue':
      return (command.exclusive === true && isFree(command.queue)) || configures(command.queue)
    case 'configureQueue':
      return configures(command.queue) && mayForward(command.queue, command.settings.deadLetter)
    case 'declareGroup': {
      const known = model.queueNamed(command.queue)
      const isItsOwn = known === undefined || (known.group !== undefined && known.creator === session.user)
      const mayRead = mayUseStream(model, session, 'read', command.stream) && reads(command.queue)
      return (
        mayRead && (isItsOwn || configures(command.queue)) && mayForward(command.queue, command.settings?.deadLetter)
      )
    }
    case 'seekGroup': {
      const stream = model.queueNamed(command.queue)?.group?.stream
      return reads(command.queue) && (stream === undefined || mayUseStream(model, session, 'read', stream.name))
    }
    case 'overrideSettings':
      return (
        has(model, session, 'manage') &&
        mayDeadLetterTo(model, session, command.settings?.deadLetter) &&
        mayRedirect(model, session, command)
      )
    case 'deleteQueue':
    case 'purgeQueue':
    case 'pauseQueue':
    case 'resumeQueue':
      if (command.type === 'deleteQueue' && model.machineVersion >= 5 && command.sources?.every(configures) === false)
        return false
      if (command.type === 'purgeQueue' && model.machineVersion >= 5 && configures(command.queue)) return true
      return owns(model, session, command.queue) || isFree(command.queue) || deletes(command.queue)
    case 'redrive':
      return mayRedriveAll(model, session, command) || mayRedriveOwn(model, session, command)
    case 'removeMessages':
    case 'promoteMessages':
      return mayRedriveOwn(model, session, { type: 'redrive', queue: command.queue }, 'configure')
    case 'redriveMessages':
      return mayRedriveOwn(model, session, { ...command, type: 'redrive' })
    case 'endRedrive':
      return (
        reads(command.queue) ||
        configures(command.queue) ||
        model.redrives.some(({ id, user }) => id === command.redrive && user === session.user)
      )
    case 'move':
      return reads(command.queue) && writes(command.to)
    case 'bind':
    case 'listen': {
      const mayMatch = command.type === 'bind' ? maySubscribe : mayRespond
      if (patternProblem(command.pattern) === undefined && !mayMatch(model, session, command.pattern)) return false
      return command.type === 'listen' || (configures(command.queue) && writes(command.queue))
    }
    case 'declareExchange': {
      const { exchange, alternate } = command
      const mayRead = alternate === undefined || mayUseExchange(model, session, 'read', exchange)
      return mayUseExchange(model, session, 'configure', exchange) && mayRead && mayLead(model, session, alternate, '#')
    }
    case 'configureExchange':
    case 'deleteExchange':
      return mayUseExchange(model, session, 'configure', command.exchange)
    case 'bindExchange':
    case 'unbindExchange': {
      const { exchange, queue, toExchange, key } = command
      if (command.type === 'unbindExchange' && model.machineVersion >= 5 && queue !== undefined)
        return configures(queue)
      const isFiltered = ['topic', 'direct'].includes(kindOf(model, exchange) ?? '')
      const passed = isFiltered && patternProblem(key) === undefined ? key : '#'
      const mayChange =
        toExchange === undefined || toExchange === TOPICS || mayUseExchange(model, session, 'configure', toExchange)
      return (
        mayTake(model, session, command) &&
        configures(queue) &&
        writes(queue) &&
        mayChange &&
        mayLead(model, session, toExchange, passed)
      )
    }
    case 'declareStream': {
      const { stream, bind = [] } = command
      if (queueNameProblem(stream) !== undefined) return true
      const mayBind = bind.every((pattern) => pattern === stream) || mayUseStream(model, session, 'write', stream)
      return has(model, session, 'configure', stream, model.streamNamed(stream) ? 'stream' : 'new-stream') && mayBind
    }
    case 'bindStream':
      return (['configure', 'write'] as const).every((permission) =>
        mayUseStream(model, session, permission, command.stream),
      )
    case 'addStreamReader':
      return mayUseStream(model, session, 'read', command.stream)
    case 'unbindStream':
      return mayUseStream(model, session, 'configure', command.stream)
    case 'setRetention':
      return mayUseStream(model, session, 'configure', command.stream) || has(model, session, 'manage')
    case 'deleteStream':
      return deletes(command.stream, 'stream')
    case 'unbind':
      return configures(command.queue)
    case 'countQueue':
      return writes(command.queue) || maySee(model, session, command.queue)
    // These check their own permissions.
    case 'setSchedule':
    case 'removeSchedule':
    case 'runSchedule':
    case 'pauseSchedule':
    case 'resumeSchedule':
    case 'setPolicy':
    case 'removePolicy':
      return true
    default:
      return reads(command.queue)
  }
}

function kindOf(model: ModelState, exchange: string): string | undefined {
  return model.exchanges.find(({ name }) => name === exchange)?.kind
}

function mayUseExchange(model: ModelState, session: ModelSession, permission: FinePermission, name: string): boolean {
  return exchangeNameProblem(name) !== undefined || has(model, session, permission, name)
}

/** Whether the session may bind from the exchange with this key. */
function mayTake(
  model: ModelState,
  session: ModelSession,
  { exchange, key }: Pick<ExchangeBinding, 'exchange' | 'key'>,
): boolean {
  if (exchange !== TOPICS)
    return mayUseExchange(model, session, 'read', exchange) && !passesDenied(model, session, exchange, key)
  return maySubscribe(model, session, patternProblem(key) === undefined ? key : '#')
}

/** Whether the session may route messages with these keys to the exchange. */
function mayLead(model: ModelState, session: ModelSession, exchange: string | undefined, keys: string): boolean {
  if (exchange === undefined) return true
  return exchange === TOPICS ? has(model, session, 'publish', keys) : mayUseExchange(model, session, 'write', exchange)
}

export function setUser(
  model: ModelState,
  session: ModelSession,
  { user: name, password, tokens = {}, rights = {}, ...newer }: CommandOf<'setUser'>,
): CommandResult | undefined {
  const { accessKeys = {}, denied = {}, quotas = {} } = model.machineVersion < 5 ? {} : newer
  if (Object.values(quotas).some((most) => most !== null && most < 0)) return rejected('Validation')
  if (quotas.messagesPerSecond === 0 || quotas.bytesPerSecond === 0) return rejected('Validation')
  if (model.machineVersion < 10 && Object.keys(quotas).some((quota) => /Per(Second|Identity)$/.test(quota)))
    return rejected('Validation')
  if (
    model.machineVersion < 6 &&
    Object.keys(quotas).some(
      (quota) => !/^(queues|dedupIds|connections|schedules|keys|storeBytes|partitions)$/.test(quota),
    )
  )
    return rejected('Validation')
  if (Object.keys(accessKeys).some((id) => !ACCESS_KEYS.includes(id))) return rejected('Validation')
  const { trust = {} } = model.machineVersion < 9 ? {} : newer
  const isRule = (rule: string) => rule in TRUST_RULES || (rule === AUTHORITY_RULE && model.machineVersion >= 10)
  if (!Object.keys(trust).every(isRule)) return rejected('Validation')
  const isHash =
    password === undefined ||
    password === null ||
    HASHES.includes(password) ||
    (password === WRAPPED_HASH && model.machineVersion >= 5)
  const { scram, ifPermissions, metadata } = model.machineVersion < 6 ? {} : newer
  if (scram && (scram !== VERIFIERS || !password)) return rejected('Validation')
  const lists = [...Object.entries(rights), ...Object.entries(denied)]
  const arePermissions = lists.every(([permission, value]) => isPermission(permission, value, model.machineVersion))
  if (!isLoginName(name) || !isHash || !arePermissions) return rejected('Validation')
  const known = model.users.find((each) => each.name === name)
  if (ifPermissions !== undefined && (!known || !isDeepStrictEqual(JSON.parse(ifPermissions), listsOf(known))))
    return rejected('Conflict')
  const all = model.users.flatMap((each) => Object.entries(each.tokens).map((token) => [each.name, ...token].join(' ')))
  for (const [token, digest] of Object.entries(tokens)) {
    const isElsewhere = all.some((each) => each.endsWith(` ${digest}`) && each !== `${name} ${token} ${digest}`)
    const isTwice = Object.values(tokens).filter((each) => each === digest).length > 1
    if (digest !== null && (isElsewhere || isTwice)) return rejected('Precondition')
  }
  const others = model.users.flatMap((each) => (each === known ? [] : each.accessKeys))
  if (others.some((id) => id in accessKeys)) return rejected('Precondition')
  const former = known ?? {
    name,
    password: '',
    scram: '',
    metadata: {},
    tokens: {},
    accessKeys: [],
    trust: [],
    rights: {},
    denied: {},
    quotas: {},
  }
  const user: ModelUser = {
    name,
    password: password === undefined ? former.password : (password ?? ''),
    scram: scram ?? (password === undefined && scram === undefined ? former.scram : ''),
    metadata: withoutGaps({ ...former.metadata, ...metadata }),
    tokens: withoutGaps({ ...former.tokens, ...tokens }),
    accessKeys: [...new Set([...former.accessKeys, ...Object.keys(accessKeys)])].filter(
      (id) => accessKeys[id] !== null,
    ),
    trust: [...new Set([...former.trust, ...Object.keys(trust)])].filter((rule) => trust[rule] !== null),
    rights: withoutGaps({ ...former.rights, ...rights }),
    denied: withoutGaps({ ...former.denied, ...denied }),
    quotas: Object.fromEntries(Object.entries({ ...former.quotas, ...quotas }).filter(([, most]) => most !== null)),
  }
  if (model.machineVersion >= 10) {
    if (lists.flat(2).includes(MISPLACED)) return rejected('Validation')
    if (known && hasClaim(known) && !hasClaim(user) && known.trust.some((rule) => user.trust.includes(rule)))
      return rejected('Precondition')
    if (hasClaim(user) && new Set(user.trust.map((rule) => rule.split(':')[0])).size > 1)
      return rejected('Precondition')
  }
  if (isLastAdmin(model, session, known) && !isAdmin(user)) return rejected('Precondition')
  if (known === undefined) model.users.push(user)
  else Object.assign(known, user)
  changed(model, name)
  return undefined
}

function listsOf({ rights, denied }: ModelUser) {
  const names = ['publish', 'subscribe', 'respond', 'queues', 'read', 'write', 'configure'] as const
  return names.map((name) => [rights[name] ?? [], denied[name] ?? []])
}

export function removeUser(
  model: ModelState,
  session: ModelSession,
  { user: name }: CommandOf<'removeUser'>,
): CommandResult | undefined {
  const user = model.users.find((each) => each.name === name)
  if (user === undefined) return rejected('NotFound')
  if (isLastAdmin(model, session, user)) return rejected('Precondition')
  for (const queue of model.queues)
    if (nameOf(queue.author) === name && !isRefused(model, queue)) queue.author = undefined
  model.users = model.users.filter((each) => each !== user)
  for (const schedule of model.machineVersion >= 10 ? model.schedules : [])
    if (nameOf(schedule.owner) === name) Object.assign(schedule, { owner: '', formerOwner: schedule.owner })
  model.schedules = model.schedules.filter(({ owner }) => owner !== name)
  changed(model, name)
  return undefined
}

/** Leaves out what is null, false or an empty list. */
function withoutGaps<T extends object>(values: T): { readonly [K in keyof T]: NonNullable<T[K]> } {
  const given = Object.entries(values).filter(([, value]) => (Array.isArray(value) ? value.length > 0 : Boolean(value)))
  return Object.fromEntries(given) as never
}

function isAdmin({ password, tokens, trust, rights }: ModelUser): boolean {
  return rights.admin === true && (password !== '' || Object.keys(tokens).length + trust.length > 0)
}

/** A token of the configuration lets its holder repair everything. */
function isLastAdmin(model: ModelState, session: ModelSession, user: ModelUser | undefined): boolean {
  const admins = model.users.filter(isAdmin)
  return session.user !== '' && admins.length === 1 && admins[0] === user
}

/**
 * Consumers end with the permission to their queue. Queues that belong to a session lose the bindings that it may no longer
 * have, and with them their consumers.
 */
export function changed(model: ModelState, user: string): void {
  const cut = model.queues.filter(
    (queue) => queue.owner && nameOf(queue.owner.user) === user && losesBindings(model, queue.owner, queue),
  )
  cancelForbidden(
    model,
    model.consumers.filter(({ session }) => nameOf(session.user) === user),
    cut,
  )
  stopForbiddenTransfers(model, user)
  model.expected.push({ type: 'userChanged', user })
}

/** The first entry of machine version 7 ends what its rules forbid to the users who have denials. */
export function recheckQueues(model: ModelState): void {
  const hasDenials = ({ user }: ModelSession) =>
    model.users.some(({ name, denied }) => name === user && Object.keys(denied).length > 0)
  for (const queue of [...model.queues]) {
    const { owner } = queue
    const consumers = consumersOf(model, queue)
    if (!(owner && hasDenials(owner)) && !consumers.some(({ session }) => hasDenials(session))) continue
    cancelForbidden(model, consumers, owner && losesBindings(model, owner, queue) ? [queue] : [])
  }
}

function losesBindings(model: ModelState, session: ModelSession, queue: ModelQueue): boolean {
  const patterns = [...queue.patterns].filter((pattern) => !maySubscribe(model, session, pattern))
  for (const pattern of patterns) queue.patterns.delete(pattern)
  const bindings = model.bindings.filter((way) => {
    return way.to === `#${queue.name}` && !mayTake(model, session, { exchange: way.from, key: way.key })
  })
  removeBindings(model, (way) => bindings.includes(way))
  return patterns.length + bindings.length > 0
}
