/** GetCallerIdentity of STS. Tools such as Terraform call it to check their credentials, and to learn the account for ARNs. */
import { text } from './codec/shapes.ts'
import { ACCOUNT, operation } from './operation.ts'

/** The user name that is reported for every caller while the cluster has no users. */
const ANONYMOUS = 'anonymous'

export function userArn(user: string | undefined): string {
  return `arn:aws:iam::${ACCOUNT}:user/${user || ANONYMOUS}`
}

export const getCallerIdentity = operation({
  input: {},
  output: { UserId: text, Account: text, Arn: text },
  // `UserId` equals the `SenderId` of the caller's messages.
  handle: ({ user }) => ({ UserId: user || ACCOUNT, Account: ACCOUNT, Arn: userArn(user) }),
})
