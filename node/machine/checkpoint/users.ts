/** The users in a checkpoint, and the sessions that they own. A cluster without users has none of these sections. */

import { areUserMetadataChanges, type UserMetadata } from '../../../wire/model/management/metadata.ts'
import {
  type PatternRight,
  type PlainRight,
  patternPermissions,
  plainPermissions,
} from '../../../wire/model/permissions/types.ts'
import { ALL_QUOTAS, FIRST_QUOTAS, IDENTITY_QUOTAS, LATER_QUOTAS } from '../../../wire/model/quotas.ts'
import { trustProblem } from '../../../wire/model/trust.ts'
import { allOf, byRow, flag, integer, NEVER, optional, real, since, text } from './columns.ts'
import { ensure, present } from './format/errors.ts'
import { metadataColumn } from './metadata.ts'
import type { Restoration } from './restore.ts'
import { flatMap, map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

/** Checkpoints identify permissions by their positions in these two lists, so their order must not change. */
const PATTERN_PERMISSIONS = Object.keys(patternPermissions) as readonly PatternRight[]
const PLAIN_PERMISSIONS = Object.keys(plainPermissions) as readonly PlainRight[]
/** A permission is stored as its index in `PATTERN_PERMISSIONS`. This number is added for a denied pattern. */
const DENIED = 64

const userByRow = byRow('user', ({ users }) => users)

export const userSections = {
  users: table({
    columns: {
      name: text,
      password: text,
      scram: since(6, text, ''),
      metadata: since(6, metadataColumn<UserMetadata>(areUserMetadataChanges), {}),
      ...allOf(PLAIN_PERMISSIONS, flag),
      policymaker: since(6, flag, false),
      ...allOf(FIRST_QUOTAS, since(5, optional(real, NEVER), undefined)),
      ...allOf(LATER_QUOTAS, since(6, optional(real, NEVER), undefined)),
      ...allOf(IDENTITY_QUOTAS, since(10, optional(real, NEVER), undefined)),
    },
    rows: ({ state }) =>
      map(state.users, ({ name, password, scram, metadata, rights, quotas }) => ({
        name,
        password,
        scram,
        metadata,
        ...recordOf(PLAIN_PERMISSIONS, (name) => rights[name] === true),
        ...recordOf(ALL_QUOTAS, (quota) => quotas[quota]),
      })),
    restore(row, { state, users }) {
      ensure(state.users.stored(row.name) === undefined, `the user '${row.name}' is there twice`)
      const user = state.users.add(row.name)
      user.password = row.password
      user.scram = row.scram
      state.users.setMetadata(user, row.metadata)
      user.quotas = recordOf(
        ALL_QUOTAS.filter((quota) => row[quota] !== undefined),
        (quota) => row[quota]!,
      )
      users.push({
        user,
        rights: Object.fromEntries(PLAIN_PERMISSIONS.map((name) => [name, row[name]])),
        denied: {},
      })
    },
  }),
  userTokens: table({
    columns: { name: text, digest: text, user: userByRow },
    rows: ({ state }) =>
      flatMap(state.users, ({ tokens }, user) => map(tokens, ([name, digest]) => ({ name, digest, user }))),
    restore: ({ name, digest, user: { user } }, { state }) => state.users.setToken(user, name, digest),
  }),
  userAccessKeys: table({
    columns: { id: text, user: userByRow },
    rows: ({ state }) => flatMap(state.users, ({ accessKeys }, user) => map(accessKeys, (id) => ({ id, user }))),
    restore({ id, user: { user } }, { state }) {
      ensure(!state.users.accessKeys.has(id), `the access key ${id} is there twice`)
      state.users.addAccessKey(user, id)
    },
  }),
  userTrustRules: table({
    columns: { rule: text, user: userByRow },
    rows: ({ state }) => flatMap(state.users, ({ trust }, user) => map(trust.keys(), (rule) => ({ rule, user }))),
    restore({ rule, user: { user } }, { state }) {
      ensure(
        trustProblem(rule, true) === undefined && !user.trust.has(rule),
        'a trust rule is malformed or there twice',
      )
      state.users.addRule(user, rule)
    },
  }),
  userPermissions: table({
    columns: { pattern: text, user: userByRow, permission: integer },
    rows: ({ state }) =>
      flatMap(state.users, ({ rights, denied }, user) =>
        PATTERN_PERMISSIONS.flatMap((name, index) => [
          ...(rights[name] ?? []).map((pattern) => ({ pattern, user, permission: index })),
          ...(denied[name] ?? []).map((pattern) => ({ pattern, user, permission: index + DENIED })),
        ]),
      ),
    restore({ pattern, user, permission }) {
      const [patterns, index] = permission < DENIED ? [user.rights, permission] : [user.denied, permission - DENIED]
      const name = present(PATTERN_PERMISSIONS[index], 'permission')
      patterns[name] ??= []
      patterns[name].push(pattern)
    },
  }),
  sessionUsers: table({
    columns: { user: text, session: integer },
    rows: ({ sessions }) => map(sessions, ({ id, user }) => (user === '' ? undefined : { user, session: id })),
    restore: ({ user, session }, { sessionUsers }) => sessionUsers.set(session, user),
  }),
  senders: table({
    columns: { principal: text, session: integer },
    rows: ({ state }) => map(state.senders, ([session, principal]) => ({ principal, session })),
    restore: ({ principal, session }, { state }) => state.senders.add(session, principal),
  }),
} satisfies Sections

export function finishUsers({ state, users: restored }: Restoration): void {
  const { users, queues, sessions } = state
  for (const { user, rights, denied } of restored) users.setPermissions(user, rights, denied)
  for (const { creator } of queues.values()) users.queues.add(creator, 1)
  for (const session of sessions.values()) {
    const { user, attached } = session
    users.identities.add(session)
    users.sessions.add(user, 1)
    if (attached !== undefined) users.connections.add(user, 1)
  }
}

function recordOf<Name extends string, T>(names: readonly Name[], valueFor: (name: Name) => T): Record<Name, T> {
  return Object.fromEntries(names.map((name) => [name, valueFor(name)])) as Record<Name, T>
}
