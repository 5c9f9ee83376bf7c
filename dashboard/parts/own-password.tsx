/** The button with which users change their own passwords. It needs no right. */
import { useClient } from '../session.ts'
import { Action } from './action.tsx'
import { PasswordFields, secretsFrom } from './login-fields.tsx'

export function OwnPassword({ user }: { readonly user: string }) {
  const { admin } = useClient()
  return (
    <Action
      label="Password"
      question={`${user} gets a new password. Connections that were made with the old one end, this one too.`}
      fields={<PasswordFields />}
      run={async (values) => {
        await admin.setUser(user, secretsFrom(values))
        return 'The password is changed. Log in with the new one.'
      }}
    />
  )
}
