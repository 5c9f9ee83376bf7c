/** The routes below `/api/users`, except those for permissions. */

import type { UserInfo, UserRights } from '../../../../client/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { KNOWN_TAGS, permissionsOfTags, tagsOf } from '../../../../wire/model/management/user-tags.ts'
import { isPassword } from '../../../auth/passwords.ts'
import { userSchema } from '../definitions/file.ts'
import type { Omission } from '../definitions/host.ts'
import { translateUsers } from '../definitions/users.ts'
import { bodyOf, type Call, list, missing, NO_CONTENT, one, type PutResult, type Reply } from './call.ts'

/**
 * The placeholder that responses show instead of a user's password hash. It must not be empty, which means "no
 * password": a tool that reads a user and writes it back would then remove the password.
 */
const HIDDEN_HASH = 'hidden'

export async function listUsers({ client }: Call): Promise<Reply> {
  return list((await client.admin.users()).map(userRow))
}

export async function showUser(call: Call, name: string): Promise<Reply> {
  return one(userRow(await userNamed(call, name)))
}

/** Creates the user, or changes its tags and password. Its permissions and tokens stay. */
export async function putUser(call: Call, name: string): Promise<PutResult> {
  const given = bodyOf(call, userSchema, { name })
  const known = (await call.client.admin.users()).find(({ user }) => user === name)
  const hash = given.password_hash === HIDDEN_HASH ? undefined : given.password_hash
  const problems: Omission[] = []
  const context = { hosts: [], prefixes: new Set<string>(), newPrefixes: [], existing: [], keepsOpen: false }
  const credentials = { ...given, password_hash: hash, tags: [], limits: {} }
  const [translated] = await translateUsers([credentials], { ...context, omissions: problems })
  if (translated === undefined || (hash && translated.password === undefined)) {
    throw new MeshError('Validation', `the user '${name}': ${problems[0]!.reason}`)
  }
  const password = translated.password ?? (hash === '' || given.password === '' ? null : undefined)
  const { admin, observe, policymaker } = permissionsOfTags(given.tags)
  if (call.services.access.isOpen && !(admin && password)) {
    throw new MeshError(
      'Precondition',
      'the first user ends anonymous access, so it must be an administrator with a password',
    )
  }
  // The permission `manage` is granted and revoked together with RabbitMQ's tag `administrator`, which allows setting
  // policies and deleting virtual hosts. Other tags do not change `manage`.
  const manage = (admin || known?.rights.admin) && { manage: admin }
  const rights = { admin, observe, ...manage, policymaker }
  // Skip an unchanged password: setting it would close the user's connections and delete its SCRAM verifiers.
  const isSame = known?.hasPassword && !hash && given.password && (await hasPassword(call, name, given.password))
  await call.raw.command({
    type: 'setUser',
    user: name,
    rights,
    metadata: { tags: given.tags.join() },
    ...(password !== undefined && !isSame && { password }),
  })
  const ignored = given.tags.filter((tag) => !KNOWN_TAGS.includes(tag))
  return {
    hasExisted: known !== undefined,
    omissions: ignored.map((tag) => ({ kind: 'user', name, reason: `the tag '${tag}' has no equivalent` })),
  }
}

async function hasPassword({ client }: Call, name: string, password: string): Promise<boolean> {
  const { users = [] } = await client.admin.exportDefinitions()
  const stored = users.find(({ user }) => user === name)?.password
  return stored ? await isPassword(password, stored) : false
}

export async function deleteUser(call: Call, name: string): Promise<Reply> {
  await call.client.admin.removeUser(name)
  return NO_CONTENT
}

export async function userNamed({ client }: Call, name: string): Promise<UserInfo> {
  const found = (await client.admin.users()).find(({ user }) => user === name)
  if (found === undefined) throw missing()
  return found
}

export function userRow(
  user: Pick<UserInfo, 'user' | 'hasPassword' | 'metadata'> & { readonly rights?: UserRights },
): object {
  return { name: user.user, password_hash: user.hasPassword ? HIDDEN_HASH : '', tags: tagsOf(user), limits: {} }
}
