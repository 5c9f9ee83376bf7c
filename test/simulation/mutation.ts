/** A mutation: a deliberate bug that a simulator must detect, as edits of the source text. */

export interface Edit {
  /** The path from the repository's root. */
  readonly file: string
  /** Must occur in the file exactly once. */
  readonly find: string
  readonly replace: string
}

export interface Mutation {
  readonly name: string
  /** The rule that the mutation breaks, and its source. */
  readonly rule: string
  readonly edits: readonly Edit[]
}

export type Patch = readonly [file: string, find: string, replace: string]

export function mutate(name: string, rule: string, ...patches: readonly Patch[]): Mutation {
  return { name, rule, edits: patches.map(([file, find, replace]) => ({ file, find, replace })) }
}
