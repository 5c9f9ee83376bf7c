/** A mutation: a deliberate bug that a simulator must detect, as edits of the source text. */
import { readFileSync } from 'node:fs'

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

/** The edited sources, by their URLs. Throws if an edit does not apply. The files themselves are never changed. */
export function editedSources(edits: readonly Edit[]): Map<string, string> {
  const texts = new Map<string, string>()
  for (const { file, find, replace } of edits) {
    const url = new URL(`../../${file}`, import.meta.url)
    const parts = (texts.get(url.href) ?? readFileSync(url, 'utf8')).split(find)
    if (parts.length !== 2) throw new Error(`the text to change occurs ${parts.length - 1} times in ${file}, not once`)
    texts.set(url.href, parts.join(replace))
  }
  return texts
}
