/** The errors of SQS and SNS. */

/**
 * Maps an error's type to its code in the query protocol, where the two differ. Clients of the JSON protocol check
 * these codes too.
 */
const queryCodes: Readonly<Record<string, string>> = {
  QueueNameExists: 'QueueAlreadyExists',
  QueueDoesNotExist: 'AWS.SimpleQueueService.NonExistentQueue',
  ...Object.fromEntries(
    [
      'BatchEntryIdsNotDistinct',
      'BatchRequestTooLong',
      'EmptyBatchRequest',
      'InvalidBatchEntryId',
      'MessageNotInflight',
      'TooManyEntriesInBatchRequest',
      'UnsupportedOperation',
    ].map((type) => [type, `AWS.SimpleQueueService.${type}`]),
  ),
}

export class AwsError extends Error {
  override readonly name = 'AwsError'
  /** The name of the error in Amazon's API reference. */
  readonly type: string
  readonly status: number

  constructor(type: string, message: string, status = 400) {
    super(message)
    this.type = type
    this.status = status
  }

  get isSendersFault(): boolean {
    return this.status < 500
  }

  codeIn(service: 'sqs' | 'sns' | 'sts'): string {
    return (service === 'sqs' ? queryCodes[this.type] : undefined) ?? this.type
  }
}

export function invalidParameter(message: string): AwsError {
  return new AwsError('InvalidParameterValue', message)
}

export function missingParameter(name: string): AwsError {
  return new AwsError('MissingParameter', `The request must contain the parameter ${name}.`)
}

/** Quotes a client's text for an error message. */
export function quoted(value: string): string {
  const shown = value.slice(0, 100).replace(/[^\x20-\x7e]/g, '?')
  return `'${shown}${value.length > 100 ? '...' : ''}'`
}
