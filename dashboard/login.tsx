/** The login form, which also asks for the user if several trust a token. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Credentials, Rejection } from './session.ts'
import { useTitle } from './title.ts'

interface LoginProps {
  /** Why the last login failed. */
  readonly rejection: Rejection
  /** The credentials of that login. */
  readonly credentials: Credentials | undefined
  readonly logIn: (credentials: Credentials) => void
}

export function Login({ rejection, credentials, logIn }: LoginProps) {
  useTitle('Log in', 'meshmq')
  const [user, setUser] = useState(credentials?.password === undefined ? '' : (credentials.user ?? ''))
  const [secret, setSecret] = useState('')
  const form = useRef<HTMLFormElement>(null)
  // After a refusal the name is kept, so the user goes on with the password.
  const first = rejection.users !== undefined ? 'button' : credentials === undefined ? 'input' : '[type=password]'
  useLayoutEffect(() => form.current!.querySelector<HTMLElement>(first)?.focus(), [first])
  const submit = (event: Event) => {
    event.preventDefault()
    logIn(user === '' ? { token: secret } : { user, password: secret })
  }
  const choices = rejection.users
  return (
    <form class="login" ref={form} onSubmit={submit}>
      <h1>meshmq</h1>
      {choices !== undefined && <p>Several users trust your identity. Choose one, or log in with other credentials.</p>}
      {choices?.map((choice) => (
        <button key={choice} type="button" onClick={() => logIn({ ...credentials, user: choice })}>
          Continue as {choice}
        </button>
      ))}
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
      {rejection.reason !== 'no-credentials' && choices === undefined && (
        <p class="notice bad" role="alert">
          {rejection.message}
        </p>
      )}
      <button type="submit" class="main">
        Log in
      </button>
      <p class="quiet">Kept for this tab only.</p>
    </form>
  )
}
