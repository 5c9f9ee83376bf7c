/**
 * Validates bodies with the application's schema. Any library that implements Standard Schema works, such as zod,
 * valibot and arktype: its schemas have the field `~standard`. A validator may be asynchronous.
 */
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { truncate } from '../../wire/values/truncate.ts'
import { formatPath } from '../../wire/values/value-writer.ts'
import { aborted, onAbort } from '../base/abort.ts'
import type { Clock } from '../base/clock.ts'
import { isThenable } from '../base/timeouts.ts'

/**
 * A schema of any library that implements Standard Schema, such as zod, valibot or arktype. `Given` is its input type
 * and `T` its output type. They differ only if the schema transforms values.
 */
export interface StandardSchema<T = unknown, Given = T> {
  /** The properties that Standard Schema defines. `validate` may be asynchronous. */
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>
    readonly types?: { readonly input: Given; readonly output: T } | undefined
  }
}

/** What a schema's `validate` returns: the valid value, or the violations. */
export type SchemaResult<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

/** One violation of a schema. */
export interface SchemaIssue {
  /** The text that says why the value does not match the schema. */
  readonly message: string
  /** The location of the invalid value within the body. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

export type ValidationResult = { readonly value: unknown; readonly error?: undefined } | { readonly error: MeshError }

const ISSUES_SHOWN = 3
/** These keep the issues of a request within the size limit of an error's `data`. */
const ISSUES_SENT = 10
const ISSUE_CHARS_MAX = 256
const PATH_STEPS_MAX = 16
const STEP_CHARS_MAX = 100

/** The issues behind the errors of invalid bodies. The error of a schema that has thrown has none. */
const issuesByError = new WeakMap<MeshError, readonly SchemaIssue[]>()

export function isMismatch(error: MeshError): boolean {
  return issuesByError.has(error)
}

/** Gives the error of an invalid body its issues as `data`, which makes it an answer to the sender (ADR 89). */
export function asAnswer(error: MeshError): MeshError {
  const issues = issuesByError
    .get(error)
    ?.slice(0, ISSUES_SENT)
    .map((issue) => ({
      path: pathOf(issue)
        .slice(0, PATH_STEPS_MAX)
        .map((step) => (typeof step === 'string' ? truncate(step, STEP_CHARS_MAX) : step)),
      message: truncate(String(issue.message), ISSUE_CHARS_MAX),
    }))
  return Object.assign(error, issues && { data: { issues } })
}

export function checkSchema(call: string, schema: unknown): void {
  if (schema === undefined) return
  const standard = (schema as Partial<StandardSchema> | null)?.['~standard']
  if (typeof standard?.validate === 'function') return
  throw new MeshError('Validation', `${call} needs a schema with '~standard', such as those of zod, valibot or arktype`)
}

/** Validates an optional schema. Ignores a number, because `names.map(client.stream, client)` passes an index. */
export function schemaArgument(call: string, given: StandardSchema | undefined): StandardSchema | undefined {
  if (typeof given === 'number') return undefined
  checkSchema(call, given)
  return given
}

/**
 * Validates a body with the schema, and never throws. For an invalid body, the result has an error that lists the paths
 * of the invalid values. `subject` describes the message in that error, and `root` is the start of each path.
 */
export function validateBody(
  schema: StandardSchema,
  body: unknown,
  subject: string,
  root = 'body',
): ValidationResult | Promise<ValidationResult> {
  const read = (result: SchemaResult<unknown>): ValidationResult =>
    result.issues === undefined ? { value: result.value } : { error: validationError(subject, root, result.issues) }
  const fail = (error: unknown): ValidationResult => {
    const problem = `the schema for ${subject} failed: ${errorText(error)}`
    return { error: new MeshError('Validation', problem, { cause: error }) }
  }
  try {
    const result = schema['~standard'].validate(body)
    return isThenable(result) ? Promise.resolve(result).then(read).catch(fail) : read(result)
  } catch (error) {
    return fail(error)
  }
}

/** Throws MeshError Validation if the body is invalid. Returns a promise if the validator is asynchronous. */
export function validateOutgoing(
  schema: StandardSchema,
  body: unknown,
  subject: string,
): Promise<ValidationResult> | undefined {
  const validation = validateBody(schema, body, subject)
  if (validation instanceof Promise) return validation
  if (validation.error !== undefined) throw validation.error
  return undefined
}

/** Waits for several asynchronous validations, and resolves with the first error, if any. */
export function allValid(
  validations: readonly (Promise<ValidationResult> | undefined)[],
): Promise<ValidationResult> | undefined {
  const pending = validations.filter((each) => each !== undefined)
  if (pending.length === 0) return undefined
  return Promise.all(pending).then((results) => results.find(({ error }) => error !== undefined) ?? results[0]!)
}

/**
 * Waits for an asynchronous validator before a message is sent. Resolves with the milliseconds that are left of
 * `timeoutMs`. Rejects with Validation if the body is invalid, with Timeout at the deadline, and with Aborted.
 */
export function awaitValidation(
  validation: Promise<ValidationResult>,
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
    void validation.then(({ error }) => end(error))
  })
}

function validationError(subject: string, root: string, issues: readonly SchemaIssue[]): MeshError {
  const texts = issues.slice(0, ISSUES_SHOWN).map((issue) => `${formatPath(root, pathOf(issue))}: ${issue.message}`)
  if (issues.length > ISSUES_SHOWN) texts.push(`and ${issues.length - ISSUES_SHOWN} more`)
  const error = new MeshError('Validation', `${subject} does not fit its schema: ${texts.join('; ')}`)
  issuesByError.set(error, issues)
  return error
}

function pathOf({ path = [] }: SchemaIssue): (string | number)[] {
  return Array.from(path, (step) => stepOf(typeof step === 'object' ? step.key : step))
}

function stepOf(key: PropertyKey): string | number {
  return typeof key === 'symbol' ? String(key) : key
}
