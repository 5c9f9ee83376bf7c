/** The list of users with their permissions. */

import type { UserInfo } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { searching } from '../../wire/model/management/search.ts'
import { claimWarnings } from '../../wire/model/permissions/warnings.ts'
import { count } from '../format.ts'
import type { PageProps } from '../page.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { nameIn } from '../parts/fields.tsx'
import { type Column, listOptions, Pager, Search, Table } from '../parts/list.tsx'
import { LoginFields, NewToken, secretsFrom, trustWarning, warningText } from '../parts/login-fields.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { changedPermissions, PermissionFields } from '../parts/permission-fields.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

/** How many trust rules, and how many patterns of each permission, the list shows. The page of the user shows all. */
const PATTERNS_SHOWN = 5

const columns: readonly Column[] = [
  { label: 'User' },
  { label: 'Logs in with', isMinor: true },
  { label: 'Permissions' },
]

export function Users({ route }: PageProps) {
  const client = useClient()
  const { value, error } = usePoll(() => RawClient.of(client).query('users', { consistent: true }), 3 * SECOND)
  const { users, isOpen = false } = value ?? {}
  const { search, offset, limit } = listOptions(route, ['name'])
  const fits = searching(search)
  const found = users?.filter(({ user }) => fits(user)) ?? []
  return (
    <>
      <div class="title">
        <h1>Users</h1>
        <Search route={route} label="Search users" />
        <p class="buttons">{users !== undefined && <AddUser isFirst={isOpen} />}</p>
      </div>
      <Failure error={error} />
      {users?.length === 0 && (
        <Nothing>
          There are no users. Every client {isOpen ? 'that can connect' : 'with a token of the nodes'} has all
          permissions.
        </Nothing>
      )}
      {users !== undefined && users.length > 0 && (
        <>
          <Table columns={columns}>
            {found.slice(offset, offset + limit).map((user) => (
              <tr key={user.user}>
                <td class="name">
                  <a href={linkTo('users', user.user)}>{user.user}</a>
                </td>
                <td class="name minor">{loginsOf(user)}</td>
                <td class="name">{permissionsOf(user)}</td>
              </tr>
            ))}
          </Table>
          {found.length === 0 && <Nothing>No user matches.</Nothing>}
          <Pager route={route} offset={offset} total={found.length} />
        </>
      )}
    </>
  )
}

function AddUser({ isFirst }: { readonly isFirst: boolean }) {
  const { admin } = useClient()
  const add = async (values: FormData) => {
    const name = nameIn(values, 'name')
    const secrets = secretsFrom(values)
    const exists = (await admin.users()).some(({ user }) => user === name)
    refuseIf(exists, `the user ${name} exists already`)
    const rights = changedPermissions(values)
    const ofClaims = claimWarnings(name, { rights }, secrets.trust !== undefined)
    const warning = (await trustWarning(admin, secrets)) + warningText(ofClaims)
    await admin.setUser(name, { ...secrets, rights })
    return (
      <>
        {warning === '' ? `${name} can log in.` : `${name} is added.${warning}`} <NewToken {...secrets} />
      </>
    )
  }
  return (
    <Action
      label="Add user"
      isMain
      question={
        isFirst
          ? 'All clients have to log in from now on. So the first user needs the permission admin.'
          : 'The user can log in at every node.'
      }
      fields={
        <>
          <label>
            Name
            <input name="name" autocomplete="off" autocapitalize="none" spellcheck={false} required />
          </label>
          <LoginFields />
          <PermissionFields rights={{ admin: isFirst }} />
        </>
      }
      run={add}
    />
  )
}

function loginsOf({ hasPassword, tokens, accessKeys = [], trust = [] }: UserInfo): string {
  const logins = [
    ...(hasPassword ? ['password'] : []),
    ...tokens.map((token) => `token ${token}`),
    ...accessKeys.map((id) => `access key ${id}`),
    ...trust.slice(0, PATTERNS_SHOWN).map((rule) => `trust rule ${rule}`),
    ...(trust.length > PATTERNS_SHOWN ? [`${count(trust.length - PATTERNS_SHOWN)} more rules`] : []),
  ]
  return logins.length === 0 ? 'nothing yet' : logins.join(', ')
}

function permissionsOf({ rights, denied = {} }: UserInfo): string {
  const exceptions = Object.entries(denied).map(([permission, patterns]) => [`not ${permission}`, patterns] as const)
  const texts = [...Object.entries(rights), ...exceptions].flatMap(([permission, value]) => {
    if (!Array.isArray(value)) return value === true ? [permission] : []
    if (value.length <= PATTERNS_SHOWN) return [`${permission} ${value.join(' ')}`]
    const more = value.length - PATTERNS_SHOWN
    return [`${permission} ${value.slice(0, PATTERNS_SHOWN).join(' ')} and ${count(more)} more`]
  })
  return texts.length === 0 ? 'none' : texts.join(', ')
}
