/** The form fields for the credentials of a user. */
import { nanoid } from 'nanoid'
import { useState } from 'preact/hooks'
import type { UserChanges } from '../../client/browser.ts'

/** The length of a generated token, which gives it at least 256 random bits. */
const TOKEN_CHARS = 43

type Secrets = Pick<UserChanges, 'password' | 'tokens'>

/** The form fields that give a new user either a password or a token. */
export function LoginFields() {
  const [isProgram, setIsProgram] = useState(false)
  return (
    <>
      <fieldset>
        <legend>Logs in with</legend>
        <label class="choice">
          <input type="radio" name="login" defaultChecked onChange={() => setIsProgram(false)} />a password, for people
        </label>
        <label class="choice">
          <input type="radio" name="login" onChange={() => setIsProgram(true)} />a token, for applications
        </label>
      </fieldset>
      {isProgram ? <TokenField /> : <PasswordFields />}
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

export function secretsFrom(values: FormData): Secrets {
  const [password, token] = ['password', 'token'].map((name) => values.get(name) as string | null)
  if (token) return { tokens: { [token]: nanoid(TOKEN_CHARS) } }
  if (password !== values.get('again')) throw new Error('The two passwords differ.')
  return { password: password! }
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
