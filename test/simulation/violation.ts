/** A violated guarantee of Raft, of the log or of the cluster, found by a checker. It ends the run. */
export class Violation extends Error {
  /** The name of the violated rule. A rule always has the same name, so that reports can be compared. */
  readonly invariant: string

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`)
    this.name = 'Violation'
    this.invariant = invariant
  }
}
