/** A bug to plant in the sources that a simulator runs, as edits of their text. */

export interface Edit {
  /** From the repository's root. */
  readonly file: string
  /** Must stand there exactly once. */
  readonly find: string
  readonly replace: string
}

export interface PlantedBreak {
  readonly name: string
  /** Which rule is broken, and who wrote it down. */
  readonly rule: string
  readonly edits: readonly Edit[]
}

export type Patch = readonly [file: string, find: string, replace: string]

export function planted(name: string, rule: string, ...patches: readonly Patch[]): PlantedBreak {
  return { name, rule, edits: patches.map(([file, find, replace]) => ({ file, find, replace })) }
}
