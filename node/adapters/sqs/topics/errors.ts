/** The errors of SNS. Functions that SNS shares with SQS throw SQS errors, which this file translates. */
import { MeshError } from '../../../../wire/errors.ts'
import { AwsError } from '../codec/errors.ts'
import { awsErrorOf } from '../errors.ts'

const translations: Readonly<Record<string, readonly [type: string, status: number]>> = {
  InvalidParameterValue: ['InvalidParameter', 400],
  MissingParameter: ['InvalidParameter', 400],
  QueueDoesNotExist: ['NotFound', 404],
  AccessDenied: ['AuthorizationError', 403],
  // Clients retry the status 429 with backoff.
  RequestThrottled: ['Throttled', 429],
}

/** Returns undefined for an unexpected error, which is a bug of the adapter. */
export function snsErrorOf(thrown: unknown): AwsError | undefined {
  const error = awsErrorOf(thrown)
  const translation = error && translations[error.type]
  return translation === undefined ? error : new AwsError(translation[0], error!.message, translation[1])
}

export function limitAs(type: string): (error: unknown) => never {
  return (error) => {
    throw error instanceof MeshError && error.code === 'LimitExceeded' ? new AwsError(type, error.message, 403) : error
  }
}

export function ignoreNotFound(error: unknown): void {
  if (!(error instanceof MeshError && error.code === 'NotFound')) throw error
}
