/** One user: permissions, credentials and quotas, and the administrator's actions. */
import type { CustomerUsage, UserChanges, UserInfo } from '../../client/browser.ts'
import { claimWarnings, patternWarnings } from '../../wire/model/permissions/warnings.ts'
import { isSizeQuota } from '../../wire/model/quotas.ts'
import { bytes, count, exactBytes } from '../format.ts'
import type { PageProps } from '../page.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { changedDenied, changedQuotas, DeniedFields, QUOTAS, QuotaFields, quotaLabels } from '../parts/limit-fields.tsx'
import {
  NewToken,
  PasswordFields,
  secretsFrom,
  TokenField,
  TrustField,
  trustWarning,
  warningText,
} from '../parts/login-fields.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { changedPermissions, PermissionFields, textOf } from '../parts/permission-fields.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

export function UserPage({ route }: PageProps) {
  const { admin } = useClient()
  const name = route.name!
  const { value: users, error } = usePoll(() => admin.users(), 3 * SECOND)
  const user = users?.find((each) => each.user === name)
  const change = async (changes: UserChanges) => {
    // Check that the user still exists, because `setUser` would recreate a user that was removed meanwhile.
    const isKnown = (await admin.users()).some((each) => each.user === name)
    refuseIf(!isKnown, `the user ${name} is already gone`)
    await admin.setUser(name, changes)
  }
  const remove = async () => {
    await admin.removeUser(name)
    return `${name} is removed.`
  }
  return (
    <>
      <div class="title">
        <h1>{name}</h1>
      </div>
      <Failure error={error} />
      {users !== undefined && user === undefined && <Nothing>There is no such user.</Nothing>}
      {user !== undefined && (
        <>
          <UserActions user={user} change={change} remove={remove} />
          <div class="halves">
            <Permissions user={user} />
            <Logins user={user} change={change} />
            <Quotas user={user} />
            <Locations key={name} user={name} />
          </div>
        </>
      )}
    </>
  )
}

interface ChangeProps {
  readonly user: UserInfo
  readonly change: (changes: UserChanges) => Promise<void>
}

function UserActions({ user, change, remove }: ChangeProps & { readonly remove: () => Promise<string> }) {
  const { user: name, rights, denied, quotas } = user
  const { admin } = useClient()
  const changePermissions = async (values: FormData) => {
    const changes = { rights: changedPermissions(values, rights) }
    await change(changes)
    return `The permissions of ${name} are changed.${warningText(claimWarnings(name, changes, user.trust !== undefined))}`
  }
  const changePassword = async (values: FormData) => {
    await change({ ...secretsFrom(values), scram: values.has('scram') })
    return `${name} has a new password.`
  }
  const addToken = async (values: FormData) => {
    const secrets = secretsFrom(values)
    await change(secrets)
    return (
      <>
        {name} has a new token. <NewToken {...secrets} />
      </>
    )
  }
  return (
    <p class="buttons">
      <Action
        label="Change permissions"
        question={`The change takes effect at once, also for applications that are connected as ${name}.`}
        fields={<PermissionFields rights={rights} />}
        run={changePermissions}
      />
      <Action
        label="Deny patterns"
        question={`${name} may not use names that match these patterns, whatever the permissions. Separate them with spaces.`}
        fields={<DeniedFields denied={denied} />}
        run={async (values) => {
          await change({ denied: changedDenied(values, denied) })
          return `The denied patterns of ${name} are changed.`
        }}
      />
      <Action
        label="Change quotas"
        question={`Limits for ${name}. A lower quota deletes nothing, and an empty field means no limit.`}
        fields={<QuotaFields quotas={quotas} />}
        run={async (values) => {
          await change({ quotas: changedQuotas(values, quotas) })
          return `The quotas of ${name} are changed.`
        }}
      />
      <Action
        label="New password"
        question="Connections that logged in with the old password are closed."
        fields={
          <>
            <PasswordFields />
            <label class="choice">
              <input type="checkbox" name="scram" defaultChecked={user.hasScram === true} />
              <span>Allow SCRAM for Kafka clients</span>
            </label>
          </>
        }
        run={changePassword}
      />
      <Action
        label="New token"
        question="A token of the same name is replaced, and its connections are closed. Tokens of other names stay."
        fields={<TokenField />}
        run={addToken}
      />
      <Action
        label="Trust an identity"
        question={`Whoever has a token or certificate that matches the rule can log in as ${name}.`}
        fields={<TrustField />}
        run={async (values) => {
          const warning = await trustWarning(admin, secretsFrom(values))
          await change(secretsFrom(values))
          return `${name} has a new trust rule.${warning}`
        }}
      />
      <Action
        label="Remove user"
        isDangerous
        question={`${name} is removed, and all connections of this user are closed.`}
        run={remove}
      />
    </p>
  )
}

function Quotas({ user: { quotas = {}, usage } }: { readonly user: UserInfo }) {
  const set = QUOTAS.filter((quota) => quotas[quota] !== undefined)
  // The quotas for each identity have no usage.
  const used: typeof quotas = usage ?? {}
  return (
    <section>
      <h2>Quotas</h2>
      {set.length === 0 && <Nothing>No limits.</Nothing>}
      <dl class="details">
        {set.map((quota) => (
          <div key={quota}>
            <dt>{quotaLabels[quota]}</dt>
            <dd>
              {used[quota] !== undefined && `${(isSizeQuota(quota) ? bytes : count)(used[quota])} of `}
              {(isSizeQuota(quota) ? exactBytes : count)(quotas[quota]!)}
            </dd>
          </div>
        ))}
      </dl>
    </section>
  )
}

function Locations({ user }: { readonly user: string }) {
  const client = useClient()
  const { value, error } = usePoll(() => client.usage({ user }), 10 * SECOND)
  return (
    <section>
      <h2>Where its messages are</h2>
      <Failure error={error} />
      {value?.locations.length === 0 && <Nothing>Nothing counts toward a quota.</Nothing>}
      <table class="list">
        <tbody>
          {value?.locations.map(({ kind, name, ...held }) => (
            <tr key={`${kind} ${name}`}>
              <td>{kind}</td>
              <td class="name">{name ?? (kind === 'transactions' ? '' : '(others)')}</td>
              <td class="number">{bytes(held.bytes)}</td>
              <td class="number">{count(held.messages)} queued</td>
            </tr>
          ))}
        </tbody>
      </table>
      {value?.customers !== undefined && <Customers customers={value.customers} />}
    </section>
  )
}

function Customers({ customers }: { readonly customers: readonly CustomerUsage[] }) {
  return (
    <>
      <h2>Customers that use most</h2>
      <table class="list">
        <tbody>
          {customers.map(({ principal, quota, used, share }) => {
            const format = isSizeQuota(quota) ? bytes : count
            return (
              <tr key={`${quota} ${principal}`}>
                <td>{quotaLabels[quota]}</td>
                <td class="name">{principal}</td>
                <td class="number">
                  {format(used)}
                  {share !== undefined && ` of its share of ${format(share)}`}
                </td>
              </tr>
            )
          })}
        </tbody>
      </table>
    </>
  )
}

function Permissions({ user }: { readonly user: UserInfo }) {
  const { rights, denied = {} } = user
  const warnings = [...patternWarnings(user), ...claimWarnings(user.user, user, user.trust !== undefined)]
  const exceptions = Object.entries(denied).map(
    ([permission, patterns]) => [`${permission}, denied`, patterns] as const,
  )
  const given = [...Object.entries(rights), ...exceptions].filter(([, value]) => textOf(value) !== '')
  return (
    <section>
      <h2>Permissions</h2>
      {warnings.map((warning) => (
        <p key={warning} class="notice">
          Warning: {warning}.
        </p>
      ))}
      {given.length === 0 && <Nothing>None yet.</Nothing>}
      <dl class="details">
        {given.map(([permission, value]) => (
          <div key={permission}>
            <dt>{permission}</dt>
            <dd>{textOf(value)}</dd>
          </div>
        ))}
      </dl>
    </section>
  )
}

function Logins({ user, change }: ChangeProps) {
  const { user: name, hasPassword, hasScram, tokens, accessKeys = [], trust = [] } = user
  const logins = [
    ...(hasPassword ? [{ text: 'Password', changes: { password: null } }] : []),
    ...(hasScram ? [{ text: 'SCRAM for Kafka', changes: { scram: false } }] : []),
    ...tokens.map((token) => ({ text: `Token ${token}`, changes: { tokens: { [token]: null } } })),
    ...accessKeys.map((id) => ({ text: `Access key ${id}`, changes: { accessKeys: { [id]: null } } })),
    ...trust.map((rule) => ({ text: `Trust rule ${rule}`, changes: { trust: { [rule]: null } } })),
  ]
  return (
    <section>
      <h2>Logs in with</h2>
      {logins.length === 0 && <Nothing>Nothing yet.</Nothing>}
      <table class="list">
        <tbody>
          {logins.map(({ text, changes }) => (
            <tr key={text}>
              <td class="name">{text}</td>
              <td class="number">
                <Action
                  label="Revoke"
                  isDangerous
                  question={`${text}: ${name} can no longer log in with it, and connections that use it are closed.`}
                  run={async () => {
                    await change(changes)
                    return `${text} of ${name} is revoked.`
                  }}
                />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}
