/** The button with which users change their own passwords. It needs no permission. */
import { useClient } from '../session.ts'
import { Action } from './action.tsx'
import { PasswordFields, secretsFrom } from './login-fields.tsx'

export function OwnPassword({ user }: { readonly user: string }) {
  const { admin } = useClient()
  return (
    <Action
      label="Password"
      question={`${user} gets a new password. Connections that use the old one are closed, including this one.`}
      fields={<PasswordFields />}
      run={async (values) => {
        await admin.setUser(user, secretsFrom(values))
        return 'The password is changed. Log in with the new one.'
      }}
    />
  )
}
