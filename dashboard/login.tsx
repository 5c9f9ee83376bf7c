/** The login form. */
import { useState } from 'preact/hooks'
import type { Credentials } from './session.ts'
import { useTitle } from './title.ts'

interface LoginProps {
  /** Why the last login failed. */
  readonly rejection: string | undefined
  readonly logIn: (credentials: Credentials) => void
}

export function Login({ rejection, logIn }: LoginProps) {
  useTitle('Log in', 'meshmq')
  const [user, setUser] = useState('')
  const [secret, setSecret] = useState('')
  const submit = (event: Event) => {
    event.preventDefault()
    logIn(user === '' ? { token: secret } : { user, password: secret })
  }
  return (
    <form class="login" onSubmit={submit}>
      <h1>meshmq</h1>
      <label>
        User
        <input
          autocomplete="username"
          placeholder="empty if you have a token"
          value={user}
          onInput={({ currentTarget }) => setUser(currentTarget.value)}
        />
      </label>
      <label>
        Password or token
        <input
          type="password"
          autocomplete="current-password"
          required
          value={secret}
          onInput={({ currentTarget }) => setSecret(currentTarget.value)}
        />
      </label>
      {rejection !== undefined && (
        <p class="notice bad" role="alert">
          {rejection}
        </p>
      )}
      <button type="submit" class="main">
        Log in
      </button>
      <p class="quiet">Kept for this tab only.</p>
    </form>
  )
}
