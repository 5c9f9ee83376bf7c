/**
 * Checks conditions that must always hold. A broken invariant means that this program, or the data that it trusts, is
 * wrong. Going on could destroy more data, so the process ends, and no code handles the error.
 *
 * Bad input and failures of disk or network are not broken invariants. They are return values or rejections.
 */

/** An invariant does not hold. Code may catch this error only to stop the process. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

/** raft/ and node/machine/ each have their own class InvariantError, so names are compared. */
export function isInvariantError(error: unknown): boolean {
  return error instanceof Error && error.name === 'InvariantError'
}

/** Pass a function if the message is expensive to build. */
export function invariant(condition: unknown, message: string | (() => string)): asserts condition {
  if (!condition) throw new InvariantError(typeof message === 'string' ? message : message())
}
