/** Translates the errors of the cluster into those of SQS and SNS. */
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { AwsError } from './codec/errors.ts'

type Translation = readonly [type: string, status: number]

const invalid: Translation = ['InvalidParameterValue', 400]
/** The SQS error for a full queue or an overloaded node. Clients retry it with backoff. */
const throttled: Translation = ['RequestThrottled', 403]
/** The SQS error for an unknown outcome, and for cluster errors without a translation. Clients retry it. */
const unavailable: Translation = ['ServiceUnavailable', 503]

const translations: Partial<Record<ErrorCode, Translation>> = {
  Validation: invalid,
  PayloadTooLarge: invalid,
  Precondition: invalid,
  NotFound: ['QueueDoesNotExist', 400],
  Cancelled: ['QueueDoesNotExist', 400],
  Forbidden: ['AccessDenied', 403],
  Unauthorized: ['InvalidClientTokenId', 403],
  LimitExceeded: ['OverLimit', 403],
  QueueFull: throttled,
  Overloaded: throttled,
}

/** Returns undefined for an unexpected error, which is a bug of the adapter. */
export function awsErrorOf(error: unknown): AwsError | undefined {
  if (!(error instanceof MeshError)) return error instanceof AwsError ? error : undefined
  const [type, status] = (error.outcome === 'not-applied' ? translations[error.code] : undefined) ?? unavailable
  return new AwsError(type, error.message, status)
}
