/**
 * A broken invariant. This program is wrong, or data that it trusts, and the process ends before it can do harm. raft/
 * has a class with the same name and meaning, since neither folder may import the other. `isInvariantError` of raft/
 * recognises both.
 */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}
