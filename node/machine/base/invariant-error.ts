/**
 * A violated invariant: the code or trusted data is wrong, and the process exits before it can do harm. raft/ has a
 * class with the same name and meaning, since neither folder may import the other. `isInvariantError` of raft/
 * recognises both.
 */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}
