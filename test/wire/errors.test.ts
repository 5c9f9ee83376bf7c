import { describe, expect, it } from 'vitest'
import { type ErrorCode, errorKinds, isErrorCode, MeshError } from '../../wire/errors.ts'

describe('the registry of errors', () => {
  it('never changes what a code says about retries and about what happened', () => {
    const table = Object.entries(errorKinds).map(([code, { retryable, outcome }]) => `${code} ${retryable} ${outcome}`)
    expect(table).toEqual([
      'Validation false not-applied',
      'PayloadTooLarge false not-applied',
      'Protocol false not-applied',
      'UnsupportedVersion false not-applied',
      'Unauthorized false not-applied',
      'Forbidden false not-applied',
      'NotFound false not-applied',
      'Unroutable false not-applied',
      'HeadersNeeded false not-applied',
      'Precondition false not-applied',
      'Unsupported true not-applied',
      'LimitExceeded false not-applied',
      'QueueFull true not-applied',
      'DiskFull true not-applied',
      'Overloaded true not-applied',
      'NoQuorum true unknown',
      'NoResponders true not-applied',
      'Timeout true unknown',
      'Connection true unknown',
      'Draining true not-applied',
      'SessionLost false unknown',
      'LeaseLost false unknown',
      'OffsetGone false not-applied',
      'Conflict false not-applied',
      'Fenced false not-applied',
      'UnknownProducer false not-applied',
      'OutOfSequence false not-applied',
      'UnknownMember false not-applied',
      'MemberFenced false not-applied',
      'StaleGeneration false not-applied',
      'Rebalancing false not-applied',
      'InconsistentProtocol false not-applied',
      'Cancelled false not-applied',
      'Aborted false unknown',
      'Closed false not-applied',
      'Remote false applied',
      'NoResult false unknown',
      'ResultOmitted false applied',
    ])
  })

  it('knows its own codes, and no other value that looks like one', () => {
    for (const code of Object.keys(errorKinds)) expect(isErrorCode(code)).toBe(true)
    for (const other of ['', 'toString', '__proto__', 'constructor', 'noquorum', 7, null, undefined]) {
      expect(isErrorCode(other)).toBe(false)
    }
  })
})

describe('a MeshError', () => {
  it.each(Object.keys(errorKinds) as ErrorCode[])('with code %s has the properties that the registry gives', (code) => {
    const error = new MeshError(code, 'said')
    expect(error).toMatchObject({ code, name: 'MeshError', message: 'said', ...pick(code) })
    expect('cause' in error).toBe(false)
  })

  it('takes another outcome and a cause from the code that throws it', () => {
    const cause = new Error('reset')
    expect(new MeshError('NoQuorum', 'x', { outcome: 'not-applied', cause })).toMatchObject({
      outcome: 'not-applied',
      cause,
    })
  })
})

function pick(code: ErrorCode) {
  const { retryable, outcome } = errorKinds[code]
  return { retryable, outcome }
}
