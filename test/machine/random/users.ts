/** Users in random logs: the commands about them. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { AccessKeyChanges } from '../../../wire/model/permissions/credentials.ts'
import {
  type DeniedPatterns,
  isFinePermission,
  permissionsText,
  type UserRights,
} from '../../../wire/model/permissions/types.ts'
import {
  FIRST_QUOTAS,
  IDENTITY_QUOTAS,
  LATER_QUOTAS,
  type Quota,
  type QuotaChanges,
} from '../../../wire/model/quotas.ts'
import type { TrustChanges } from '../../../wire/model/trust.ts'
import { ACCESS_KEYS, AUTHORITY_RULE, HASHES, MISPLACED, TRUST_RULES, VERIFIERS, WRAPPED_HASH } from '../model/users.ts'
import { type Chooser, type Rows, withoutUndefined } from './draws.ts'

/** Who opens sessions. Repeated names are more likely. */
export const USERS = ['ann', 'bob', 'ann', undefined, undefined]
const NAMES = ['ann', 'bob', 'bob', 'eve', 'eve', 'no:body']
const DIGESTS = ['1', '2', '3'].map((digit) => digit.repeat(64))
const ALL: UserRights = { queues: ['#'], publish: ['#'], subscribe: ['#'], respond: ['#'], manage: true, admin: true }

const permissionValues: { readonly [R in keyof UserRights]-?: readonly UserRights[R][] } = {
  publish: [['#'], [], ['x.#', 'w'], ['*.y', 'amq.*', 'y'], ['x*'], ['x.{{sub}}', 'u.v']],
  subscribe: [['#'], [], ['x.*'], ['x.#'], ['x..y'], ['x.{{sub}}.#'], [MISPLACED]],
  respond: [['#'], [], ['x.y'], ['x.{{sub}}']],
  queues: [['#'], [], ['a', 'd', 'x'], ['b.*', 'e', 'meshmq.*'], ['b.{{sub}}', 'a', 's']],
  read: [
    ['#'],
    [],
    ['a', 'x', '#stream:#'],
    ['b*', '#group:#', 'mesh*'],
    ['#new-stream:#'],
    ['b.{{sub}}', '#stream:b.{{sub}}'],
    ['a', '#key:s/{{sub}}.#', '#key:a/#'],
    ['#key:s/#'],
  ],
  write: [['#'], [], ['d', 'x*'], ['a', 'b*', '#stream:#'], ['b.{{sub}}', 'a'], ['#key:s/#']],
  configure: [['#'], [], ['a', 'd', '#new-stream:#'], ['b*', 'x*', '#stream:#', '#group:#'], ['b.{{sub}}']],
  observe: [true, false],
  manage: [true, false],
  admin: [true, false],
  policymaker: [true, false],
}

/** Names, placeholders and prefixes of one word, since the model knows no other denied patterns. */
const DENIED: readonly DeniedPatterns[] = [
  { queues: ['a'] },
  { publish: ['x.y'], subscribe: ['x.y'] },
  { queues: ['meshmq.dead-letters'], respond: ['x.y'] },
  { read: ['a'], write: ['mesh*', '#stream:s'], configure: ['b*'] },
  { read: ['#stream:s'], configure: ['s'] },
  { read: ['#key:s/k'] },
  { read: ['s'], write: ['e', 'x', 's'] },
  { publish: ['x.{{sub}}'], subscribe: ['x.{{sub}}'], read: ['b.{{sub}}'] },
  { read: [], write: [], configure: [] },
  { queues: [], publish: [], subscribe: [], respond: [] },
]

/** Makes two users: one who may do everything, and one who may do a part of it. */
export const firstUsers: readonly ControlCommand[] = [
  { type: 'setUser', user: 'ann', password: HASHES[0]!, tokens: { main: DIGESTS[0]! }, rights: ALL },
  {
    type: 'setUser',
    user: 'bob',
    accessKeys: { [ACCESS_KEYS[0]!]: true },
    rights: { queues: ['a', 'b.*', 'd', 'x'], publish: ['x.#'], subscribe: ['x.#'] },
    quotas: { queues: 1, dedupIds: 1, connections: 2, schedules: 1, keys: 5, storeBytes: 1100, partitions: 3 },
  },
]

/** Gives each principal of the second user names of its own, and a queue that they share. */
export const customerUser: ControlCommand = {
  type: 'setUser',
  user: 'bob',
  rights: { queues: ['a', 'b.{{sub}}', 's'], write: ['d'], publish: ['x.{{sub}}'], subscribe: ['x.{{sub}}.#'] },
  quotas: { connections: null, queues: 4, dedupIds: 4, schedules: 2, queuedMessages: 12, diskBytes: 1500 },
}

/** A user without `admin`, who may use every name. */
export const author: ControlCommand = {
  type: 'setUser',
  user: 'eve',
  rights: { read: ['#'], write: ['#'], configure: ['#'], publish: ['#'], subscribe: ['#'] },
}

/** Takes a permission from that user. */
export function revocation(random: Chooser): ControlCommand {
  const rights = random.oneOf<UserRights>({ read: ['a', 's.*'] }, { write: ['a'] }, { publish: [] })
  return {
    type: 'setUser',
    user: 'eve',
    ...random.oneOf({ rights }, { denied: random.pick(DENIED) }, { denied: random.pick(DENIED) }),
  }
}

/** Divides the second user's `queues` into some of `read`, `write` and `configure`. Only machine version 6 accepts it. */
export function dividedUser(random: Chooser): ControlCommand {
  const lists = (['read', 'write', 'configure'] as const).map((permission) => [
    permission,
    random.oneOf(['#'], ...permissionValues[permission].slice(0, 4)),
  ])
  return {
    type: 'setUser',
    user: 'bob',
    rights: { queues: [], subscribe: ['#'], policymaker: true, ...Object.fromEntries(lists) },
  }
}

export const userRows: Rows<Extract<ControlCommand, { readonly type: 'setUser' | 'removeUser' }>> = {
  setUser: ({ random, session, model }) => {
    // Users may change their own passwords, but nothing else.
    const isOwn = session.user !== '' && random.chance(session.isTrusted ? 0.6 : 0.2)
    const share = isOwn ? 0.1 : 1
    return {
      user: isOwn ? session.user : random.pick(NAMES),
      password: random.maybe(isOwn ? 1 : 0.4, ...HASHES, WRAPPED_HASH, null, 'no hash'),
      scram: random.maybe(0.3, VERIFIERS, VERIFIERS, null, 'no verifiers'),
      ifPermissions: random.maybe(0.1, permissionsText({ rights: ALL }), '[]'),
      metadata: random.maybe(0.3 * share, { [random.oneOf('tags', 'other')]: random.oneOf('a', 'b', null) }),
      tokens: random.maybe(0.4 * share, { [random.oneOf('main', 'next')]: random.oneOf(null, ...DIGESTS) }),
      accessKeys: random.maybe(0.4 * share, drawAccessKeys(random)),
      trust: random.maybe(0.4 * share, drawTrust(random)),
      rights: random.maybe(0.9 * share, ALL, drawPermissions(random), drawPermissions(random)),
      denied: random.maybe(0.3 * share, ...DENIED),
      quotas: random.maybe(
        0.5 * share,
        drawQuotas(random),
        (model.machineVersion >= 6 || random.chance(0.2) ? drawLaterQuotas : drawQuotas)(random),
        ...(model.machineVersion >= 10 || random.chance(0.1) ? [drawIdentityQuotas(random)] : []),
      ),
    }
  },
  removeUser: ({ random }) => ({ user: random.pick(NAMES) }),
}

function drawAccessKeys(random: Chooser): AccessKeyChanges {
  const changes = ACCESS_KEYS.map((id) => [id, random.maybe(0.4, true, true, null)])
  return withoutUndefined({ ...Object.fromEntries(changes), 'no id': random.maybe(0.1, true) }) as AccessKeyChanges
}

function drawTrust(random: Chooser): TrustChanges {
  const changes = Object.keys(TRUST_RULES).map((rule) => [rule, random.maybe(0.5, true, true, null)])
  return withoutUndefined({
    ...Object.fromEntries(changes),
    'corp:no rule': random.maybe(0.1, true),
    [AUTHORITY_RULE]: random.maybe(0.3, true, null),
  }) as TrustChanges
}

/** Changes some rights, and leaves the others. */
function drawPermissions(random: Chooser): UserRights {
  const rights = Object.entries(permissionValues).map(([permission, values]) => [
    permission,
    random.maybe<unknown>(isFinePermission(permission) || permission === 'policymaker' ? 0.12 : 0.3, ...values),
  ])
  return withoutUndefined(Object.fromEntries(rights))
}

function drawQuotas(random: Chooser): QuotaChanges {
  const larger: { readonly [Q in Quota]?: number } = { keys: 100_002, storeBytes: 1100, partitions: 6 }
  const quotas = FIRST_QUOTAS.map((quota) => [
    quota,
    random.maybe(0.6, 0, 1, larger[quota] ?? 1, 2, larger[quota] ?? 2, null, null, -1),
  ])
  return withoutUndefined(Object.fromEntries(quotas))
}

function drawIdentityQuotas(random: Chooser): QuotaChanges {
  return withoutUndefined(
    Object.fromEntries(IDENTITY_QUOTAS.map((quota) => [quota, random.maybe(0.6, 0, 1, 1, 2, null)])),
  )
}

function drawLaterQuotas(random: Chooser): QuotaChanges {
  const quotas = LATER_QUOTAS.map((quota) => [quota, random.maybe(0.3, 0, 1, 2, null)])
  return withoutUndefined({
    ...Object.fromEntries(quotas),
    diskBytes: random.maybe(0.8, 0, 300, 1500, 4000, 4000, null),
  })
}
