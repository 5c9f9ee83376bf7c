/**
 * The requests for client quotas and SCRAM credentials, which meshmq does not support through Kafka's protocol. They
 * still get a response with the reason. Some clients send them regardless of ApiVersions, and would otherwise see only
 * a closed connection.
 */
import { Code } from './errors.ts'
import type { Handler } from './request-context.ts'

const NO_QUOTAS = {
  errorCode: Code.unsupportedVersion,
  errorMessage: "meshmq does not have Kafka's client quotas: set the quotas of a user with 'meshmq user'",
}
const NO_CREDENTIALS = {
  errorCode: Code.unsupportedVersion,
  errorMessage: "Kafka's clients cannot manage SCRAM credentials: use 'meshmq user passwd NAME --scram'",
}

export const describeClientQuotas: Handler<'DescribeClientQuotas'> = () => ({ entries: [] })

export const alterClientQuotas: Handler<'AlterClientQuotas'> = ({ entries }) => ({
  entries: entries.map(({ entity }) => ({ entity, ...NO_QUOTAS })),
})

export const describeUserScramCredentials: Handler<'DescribeUserScramCredentials'> = () => NO_CREDENTIALS

export const alterUserScramCredentials: Handler<'AlterUserScramCredentials'> = ({ deletions, upsertions }) => {
  const users = new Set([...deletions, ...upsertions].map(({ name }) => name))
  return { results: Array.from(users, (user) => ({ user, ...NO_CREDENTIALS })) }
}
