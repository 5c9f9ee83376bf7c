/**
 * Keeps a pruning import from locking out the user who runs it. That user keeps the permission `admin` and the present
 * login, even if the definitions lack them, and loses everything else like any other user.
 */
import type { DryRunResult } from '../../../wire/frames/queries.ts'
import type { DefinitionChange, Definitions } from './definitions.ts'

type User = NonNullable<Definitions['users']>[number]

export type Importer = Pick<DryRunResult, 'user' | 'logins'>

/** Returns the definitions with the spared parts added, and a change for each, so that a diff shows them. */
export function spareLogin(
  wanted: Definitions,
  present: User,
  { logins = [] }: Importer,
): [Definitions, DefinitionChange[]] {
  const isInUse = (credential: string) => logins.includes(credential)
  const { user: name, trust: rules = [] } = present
  const listed = wanted.users?.find(({ user }) => user === name)
  const item = listed ?? withoutOtherCredentials(present, isInUse)
  const { trust = [], rights } = item
  const keepsLogin = trust.some(isInUse)
  const spared = keepsLogin ? [] : rules.filter((rule) => isInUse(rule) && !trust.includes(rule))
  const sparesAdmin = present.rights?.admin === true && rights?.admin === undefined
  const kept = (kind: DefinitionChange['kind'], field: string, value: unknown): DefinitionChange => ({
    action: 'keep',
    kind,
    name,
    fields: [{ field, old: value, new: value }],
  })
  const user = { ...item, trust: [...trust, ...spared], ...(sparesAdmin && { rights: { ...rights, admin: true } }) }
  const users = listed ? wanted.users!.map((each) => (each === listed ? user : each)) : [...(wanted.users ?? []), user]
  const changes = spared.map((rule) => kept('trust rule', 'rule', rule))
  return [{ ...wanted, users }, sparesAdmin ? [kept('user', 'rights.admin', true), ...changes] : changes]
}

/** In definitions, null removes a credential. */
function withoutOtherCredentials(present: User, isInUse: (credential: string) => boolean): User {
  const { user, password, tokens = {}, accessKeys = {} } = present
  const removing = (names: string[]) => Object.fromEntries(names.map((name) => [name, null as never]))
  return {
    user,
    ...(password && !isInUse(password) && { password: '' }),
    tokens: removing(Object.keys(tokens).filter((name) => !isInUse(tokens[name]!))),
    accessKeys: removing(Object.keys(accessKeys).filter((id) => !isInUse(id))),
  }
}
