/**
 * The file of saved contexts, which only its owner may read. A context holds the addresses and credentials of one
 * cluster. If a flag or variable names other servers, the context's tokens and passwords are not sent to those servers.
 */
import { chmodSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { MeshError } from '../../../wire/errors.ts'
import { readTextFile } from '../../base/text-file.ts'

/**
 * The saved addresses and credentials of one cluster. The fields are named after the flags, and files are given by
 * absolute paths.
 */
export interface SavedContext {
  readonly servers?: readonly string[]
  readonly token?: string
  readonly tokenFile?: string
  readonly user?: string
  readonly passwordFile?: string
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsServername?: string
}

export interface Contexts {
  /** The context that applies unless a flag or variable names another one. */
  readonly current?: string
  readonly contexts: Readonly<Record<string, SavedContext>>
}

const EMPTY: Contexts = { contexts: {} }

function contextsFile(): string {
  const { APPDATA, XDG_CONFIG_HOME } = process.env
  const folder = XDG_CONFIG_HOME || (process.platform === 'win32' && APPDATA) || path.join(homedir(), '.config')
  return path.join(folder, 'meshmq', 'contexts.json')
}

/** Throws MeshError Validation if the file is damaged. */
export function readContexts(): Contexts {
  const file = contextsFile()
  let text: string
  try {
    text = readTextFile(file)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return EMPTY
    throw error
  }
  try {
    const read = JSON.parse(text) as Partial<Contexts> | null
    if (typeof read?.contexts === 'object' && read.contexts !== null) return read as Contexts
  } catch {
    // A file that cannot be parsed is reported as damaged below.
  }
  throw new MeshError('Validation', `${file} is damaged: repair or delete it`)
}

/** Replaces the file atomically, so that a concurrent command never reads a partial file. */
export function writeContexts(contexts: Contexts): void {
  const file = contextsFile()
  const fresh = `${file}.${process.pid}`
  mkdirSync(path.dirname(file), { recursive: true, mode: 0o700 })
  writeFileSync(fresh, `${JSON.stringify(contexts, undefined, 2)}\n`, { mode: 0o600 })
  // The mode is set explicitly, since a leftover temporary file of this name would keep its previous mode.
  chmodSync(fresh, 0o600)
  renameSync(fresh, file)
}

export function contextNamed({ contexts }: Contexts, name: string): SavedContext {
  if (Object.hasOwn(contexts, name)) return contexts[name]!
  const known = Object.keys(contexts)
  const hint = known.length === 0 ? "save one with 'meshmq context save'" : `there are ${known.join(', ')}`
  throw new MeshError('NotFound', `there is no context '${name}': ${hint}`)
}
