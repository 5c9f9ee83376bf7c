/**
 * The users in a checkpoint, and the sessions that belong to them. Clusters without users have none of these sections.
 */

import {
  type PatternRight,
  type PlainRight,
  patternPermissions,
  plainPermissions,
} from '../../../wire/model/permissions.ts'
import { QUOTAS } from '../../../wire/model/quotas.ts'
import type { Session, State } from '../state/state.ts'
import type { StoredUser, Users } from '../state/users.ts'
import { CheckpointFormatError, type ChunkReader, Section } from './format.ts'
import { type Rows, TableRows } from './rows.ts'

/** Checkpoints store indexes into these lists. The index of a denied pattern is that of its right plus `DENIED`. */
const PATTERN_RIGHTS = Object.keys(patternPermissions) as readonly PatternRight[]
const PLAIN_RIGHTS = Object.keys(plainPermissions) as readonly PlainRight[]
const DENIED = 64

type Patterns = { [R in PatternRight]?: string[] }

/** Returns the rows in the order of their sections. */
export function captureUsers({ users, rules }: State, sessions: readonly Session[]): Rows[] {
  const quotas = rules.hasQuotas ? QUOTAS : []
  const all = new TableRows(Section.users, PLAIN_RIGHTS.length + quotas.length, users.size, 2)
  const tokens = new TableRows(Section.userTokens, 1, 0, 2)
  const accessKeys = new TableRows(Section.userAccessKeys, 1, 0, 1)
  const patterns = new TableRows(Section.userRights, 2, 0, 1)
  let number = 0
  const putPattern = (pattern: string, index: number) => {
    patterns.row()
    patterns.text(pattern)
    patterns.put(number)
    patterns.put(index)
  }
  for (const user of users) {
    all.row()
    all.text(user.name)
    all.text(user.password)
    for (const right of PLAIN_RIGHTS) all.put(Number(user.rights[right] === true))
    for (const quota of quotas) all.put(user.quotas[quota] ?? Number.POSITIVE_INFINITY)
    for (const [name, digest] of user.tokens) {
      tokens.row()
      tokens.text(name)
      tokens.text(digest)
      tokens.put(number)
    }
    for (const id of user.accessKeys) {
      accessKeys.row()
      accessKeys.text(id)
      accessKeys.put(number)
    }
    for (const [index, right] of PATTERN_RIGHTS.entries()) {
      for (const pattern of user.rights[right] ?? []) putPattern(pattern, index)
      for (const pattern of user.denied[right] ?? []) putPattern(pattern, index + DENIED)
    }
    number++
  }
  const owners = new TableRows(Section.sessionUsers, 1, 0, 1)
  for (const { id, user } of sessions) {
    if (user === '') continue
    owners.row()
    owners.text(user)
    owners.put(id)
  }
  return [all, tokens, accessKeys, patterns, owners]
}

/** Reads the same sections. */
export class UserRestoration {
  readonly #state: State
  readonly #users: Users
  readonly #all: StoredUser[] = []
  readonly #rights = new Map<StoredUser, { readonly rights: Patterns; readonly denied: Patterns }>()
  readonly #owners = new Map<number, string>()

  constructor(state: State) {
    this.#state = state
    this.#users = state.users
  }

  user(from: ChunkReader): void {
    const name = from.text()
    if (this.#users.get(name) !== undefined) throw new CheckpointFormatError(`the user '${name}' is there twice`)
    const user = this.#users.add(name)
    user.password = from.text()
    this.#all.push(user)
    const rights = Object.fromEntries(PLAIN_RIGHTS.map((right) => [right, from.flag()]))
    this.#rights.set(user, { rights, denied: {} })
    const quotas = this.#state.rules.hasQuotas ? QUOTAS.map((quota) => [quota, from.number()]) : []
    user.quotas = Object.fromEntries(quotas.filter(([, most]) => most !== Number.POSITIVE_INFINITY))
  }

  token(from: ChunkReader): void {
    const name = from.text()
    const digest = from.text()
    this.#users.setToken(this.#userAt(from), name, digest)
  }

  accessKey(from: ChunkReader): void {
    const id = from.text()
    if (this.#users.accessKeys.has(id)) throw new CheckpointFormatError(`the access key ${id} is there twice`)
    this.#users.addAccessKey(this.#userAt(from), id)
  }

  pattern(from: ChunkReader): void {
    const pattern = from.text()
    const both = this.#rights.get(this.#userAt(from))!
    const index = from.integer()
    const rights = index < DENIED ? both.rights : both.denied
    const right = PATTERN_RIGHTS[index < DENIED ? index : index - DENIED]
    if (right === undefined) throw new CheckpointFormatError('a user has a right that is unknown')
    const patterns = rights[right] ?? []
    patterns.push(pattern)
    rights[right] = patterns
  }

  owner(from: ChunkReader): void {
    const user = from.text()
    this.#owners.set(from.integer(), user)
  }

  /** The user of a session, whose row comes later. */
  ownerOf(session: number): string {
    return this.#owners.get(session) ?? ''
  }

  /** Call it after all rows are read. */
  finish(): void {
    const { users, queues, sessions } = this.#state
    for (const [user, { rights, denied }] of this.#rights) users.setPermissions(user, rights, denied)
    for (const { creator } of queues.values()) users.queues.add(creator, 1)
    for (const { user, attached } of sessions.values()) if (attached !== undefined) users.connections.add(user, 1)
  }

  #userAt(from: ChunkReader): StoredUser {
    const user = this.#all[from.integer()]
    if (user === undefined) throw new CheckpointFormatError('a row refers to a user that is not there')
    return user
  }
}
