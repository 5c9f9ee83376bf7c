/** The form fields for the credentials of a user. */

import { nanoid } from 'nanoid'
import { useState } from 'preact/hooks'
import type { Client, UserChanges } from '../../client/browser.ts'
import { trustWarnings } from '../../wire/model/trust.ts'

/** The length of a generated token, which gives it at least 256 random bits. */
const TOKEN_CHARS = 43

type Secrets = Pick<UserChanges, 'password' | 'tokens' | 'trust'>

const kinds = [
  { label: 'a password, for people', Fields: PasswordFields },
  { label: 'a token, for applications', Fields: TokenField },
  { label: 'an identity from a provider or a certificate', Fields: TrustField },
]

/** The form fields that give a new user a password, a token or a trust rule. */
export function LoginFields() {
  const [kind, setKind] = useState(kinds[0]!)
  return (
    <>
      <fieldset>
        <legend>Logs in with</legend>
        {kinds.map((each, i) => (
          <label class="choice" key={each.label}>
            <input type="radio" name="login" defaultChecked={i === 0} onChange={() => setKind(each)} />
            {each.label}
          </label>
        ))}
      </fieldset>
      <kind.Fields />
    </>
  )
}

export function PasswordFields() {
  return (
    <>
      <label>
        New password
        <input type="password" name="password" autocomplete="new-password" required />
      </label>
      <label>
        Repeat the password
        <input type="password" name="again" autocomplete="new-password" required />
      </label>
    </>
  )
}

export function TokenField() {
  return (
    <label>
      Name of the token
      <input name="token" defaultValue="main" autocomplete="off" required />
    </label>
  )
}

export function TrustField() {
  return (
    <label>
      Trust rule
      <input
        name="trust"
        placeholder="ISSUER:CLAIM=VALUE"
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        required
      />
    </label>
  )
}

export function secretsFrom(values: FormData): Secrets {
  const [password, token, rule] = ['password', 'token', 'trust'].map((name) => values.get(name) as string | null)
  if (rule) return { trust: { [rule.trim()]: true } }
  if (token) return { tokens: { [token]: nanoid(TOKEN_CHARS) } }
  if (password !== values.get('again')) throw new Error('The two passwords differ.')
  return { password: password! }
}

/** The sentences to append to a result if a new rule may match nobody. Ask before the change, which may end the session. */
export async function trustWarning(admin: Client['admin'], { trust }: Secrets): Promise<string> {
  const warnings = trust === undefined ? [] : trustWarnings(Object.keys(trust), await admin.cluster())
  return warningText(warnings)
}

/** The sentences to append to the result of an action. */
export function warningText(warnings: readonly string[]): string {
  return warnings.map((warning) => ` Warning: ${warning}.`).join('')
}

/** Shows a new token. It cannot be shown later, since the cluster stores only its digest. */
export function NewToken({ tokens = {} }: Secrets) {
  const [token] = Object.values(tokens)
  if (!token) return null
  return (
    <label>
      The token, which is shown only now
      <input readOnly value={token} onFocus={({ currentTarget }) => currentTarget.select()} />
    </label>
  )
}
