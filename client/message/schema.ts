/**
 * Checks bodies with the user's schema. Any library will do that implements Standard Schema, such as zod, valibot and
 * arktype: its schemas have the field `~standard`. The validator of a schema may be asynchronous.
 */
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { placeOf } from '../../wire/values/value-writer.ts'
import { aborted, onAbort } from '../base/abort.ts'
import type { Clock } from '../base/clock.ts'
import { isThenable } from '../base/timeouts.ts'

/** A schema that takes a `Given` and makes a `T` of it. Most schemas change nothing, and both types are the same. */
export interface StandardSchema<T = unknown, Given = T> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>
    readonly types?: { readonly input: Given; readonly output: T } | undefined
  }
}

type SchemaResult<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** What a schema says of a body: the value that it makes of it, or why the body does not fit. */
export type Verdict = { readonly value: unknown; readonly error?: undefined } | { readonly error: MeshError }

/** The most problems of one body that an error lists. */
const ISSUES_SHOWN = 3

/** Throws MeshError Validation if the value is given and is no schema. */
export function checkSchema(call: string, schema: unknown): void {
  if (schema === undefined) return
  const standard = (schema as Partial<StandardSchema> | null)?.['~standard']
  if (typeof standard?.validate === 'function') return
  throw new MeshError('Validation', `${call} needs a schema with '~standard', such as those of zod, valibot or arktype`)
}

/** Checks a body. The error names the places of the body that do not fit, and `whose` body it is. */
export function judge(schema: StandardSchema, body: unknown, whose: string): Verdict | Promise<Verdict> {
  const read = (result: SchemaResult<unknown>): Verdict =>
    result.issues === undefined ? { value: result.value } : { error: misfit(whose, result.issues) }
  const fail = (error: unknown): Verdict => {
    const problem = `the schema for ${whose} failed: ${errorText(error)}`
    return { error: new MeshError('Validation', problem, { cause: error }) }
  }
  try {
    const result = schema['~standard'].validate(body)
    return isThenable(result) ? Promise.resolve(result).then(read).catch(fail) : read(result)
  } catch (error) {
    return fail(error)
  }
}

/**
 * Checks a body that is about to be sent. Throws MeshError Validation if it does not fit. Returns a promise if the
 * validator is asynchronous.
 */
export function checkFit(schema: StandardSchema, body: unknown, whose: string): Promise<Verdict> | undefined {
  const fitting = judge(schema, body, whose)
  if (fitting instanceof Promise) return fitting
  if (fitting.error !== undefined) throw fitting.error
  return undefined
}

/**
 * Waits for an asynchronous validator before a message is sent. Resolves with the milliseconds that are left of
 * `timeoutMs`. Rejects with Validation if the body does not fit, with Timeout at the deadline, and with Aborted.
 */
export function untilFit(
  fitting: Promise<Verdict>,
  clock: Clock,
  timeoutMs: number,
  signal: AbortSignal | undefined,
  problem = 'the schema did not answer',
): Promise<number> {
  const deadlineMs = clock.now() + timeoutMs
  return new Promise<number>((resolve, reject) => {
    const end = (error: MeshError | undefined) => {
      cancelTimer()
      cancelAbort()
      if (error === undefined) resolve(deadlineMs - clock.now())
      else reject(error)
    }
    const cancelTimer = clock.setTimer(timeoutMs, () => {
      end(new MeshError('Timeout', `${problem} within ${timeoutMs} ms`, { outcome: 'not-applied' }))
    })
    const abort = () => end(aborted(signal!, 'not-applied'))
    const cancelAbort = signal === undefined ? () => {} : onAbort(signal, abort)
    if (signal?.aborted) return abort()
    void fitting.then(({ error }) => end(error))
  })
}

function misfit(whose: string, issues: readonly SchemaIssue[]): MeshError {
  const texts = issues.slice(0, ISSUES_SHOWN).map(({ message, path = [] }) => {
    const keys = path.map((step) => (typeof step === 'object' ? step.key : step))
    return `${placeOf('body', keys.map(stepOf))}: ${message}`
  })
  if (issues.length > ISSUES_SHOWN) texts.push(`and ${issues.length - ISSUES_SHOWN} more`)
  return new MeshError('Validation', `${whose} does not fit its schema: ${texts.join('; ')}`)
}

function stepOf(key: PropertyKey): string | number {
  return typeof key === 'symbol' ? String(key) : key
}
