/** Finds the credentials for the bucket: in a file, through the AWS SDK's providers, or in the environment. */

import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import type { Clock } from '../../../raft/index.ts'
import { decodeText } from '../../base/text-file.ts'
import type { BucketOptions } from '../../config/options.ts'
import { BucketError } from '../store.ts'

/** The file is read again after this time, so that rotated credentials need no restart. */
const REREAD_MS = 1_000
const PROVIDER_PACKAGE = '@aws-sdk/credential-provider-node'

export type Environment = Readonly<Record<string, string | undefined>>

export interface Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
}

export interface CredentialSource {
  /**
   * Where the credentials come from, such as `the environment`. Error messages show this, and never the credentials.
   */
  readonly name: string
  get(): Promise<Credentials>
}

export function credentialSource(options: BucketOptions, env: Environment, clock: Clock): CredentialSource {
  if (options.credentials === 'aws') return fromProvider()
  if (options.credentialsFile !== undefined)
    return fromFile(options.credentialsFile, env.AWS_PROFILE || 'default', clock)
  const name = 'the environment'
  return { name, get: async () => credentialsIn(env, name) }
}

function credentialsIn(values: Environment, source: string): Credentials {
  const [accessKeyId, secretAccessKey, sessionToken] = ['ACCESS_KEY_ID', 'SECRET_ACCESS_KEY', 'SESSION_TOKEN'].map(
    (name) => values[`AWS_${name}`]?.trim(),
  )
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken }
  throw new BucketError(`no credentials: ${source} lacks AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY`)
}

function fromFile(path: string, profile: string, clock: Clock): CredentialSource {
  const name = `the file ${path}`
  const read = async () => {
    const text = await readFile(path)
      .then((bytes) => decodeText(bytes, name))
      .catch(({ code, message }: NodeJS.ErrnoException) => {
        throw new BucketError(`no credentials: ${code === 'Validation' ? message : `${name} cannot be read (${code})`}`)
      })
    return credentialsIn(valuesOf(text, profile), name)
  }
  let last: { readonly atMs: number; readonly credentials: Promise<Credentials> } | undefined
  return {
    name,
    get() {
      if (last === undefined || clock.now() - last.atMs >= REREAD_MS) last = { atMs: clock.now(), credentials: read() }
      return last.credentials
    },
  }
}

/**
 * Returns the settings of one profile with uppercase names, by the rules of the AWS SDK for JavaScript: a comment begins
 * with `#` or `;` at the start of a line or after white space, the last of two values counts, and the indented lines
 * after a name without a value are nested settings.
 *
 * Earlier releases also accepted quoted values, uppercase names, and keys before the first profile, so these still work.
 */
function valuesOf(text: string, profile: string): Environment {
  const outside: Record<string, string> = {}
  const own: Record<string, string> = {}
  let values: Record<string, string> | undefined = outside
  let isNested = false
  for (const line of text.split('\n')) {
    const content = line.replace(/(?<!\S)[#;].*/s, '').trim()
    const section = /^\[(.*)\]/.exec(content)?.[1]
    const [, name, , value] = /^([^=]+?)\s*=\s*(["']?)(.*)\2$/.exec(content) ?? []
    if (section !== undefined) {
      values = section.trim() === profile ? own : undefined
      isNested = false
    } else if (name !== undefined) {
      isNested = value === '' || (isNested && /^\s/.test(line))
      if (!isNested && values !== undefined) values[name.toUpperCase()] = value!
    }
  }
  return own.AWS_ACCESS_KEY_ID && own.AWS_SECRET_ACCESS_KEY ? own : { ...outside, ...own }
}

/** Gets credentials from the AWS SDK's default provider, which caches them and renews them before they expire. */
function fromProvider(): CredentialSource {
  let provider: (() => Promise<Credentials>) | undefined
  return {
    name: PROVIDER_PACKAGE,
    async get() {
      try {
        provider ??= createRequire(import.meta.url)(PROVIDER_PACKAGE).defaultProvider()
        return await provider!()
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException
        const cause = code === 'MODULE_NOT_FOUND' ? 'is not installed' : `has failed: ${message}`
        throw new BucketError(`no credentials: the package ${PROVIDER_PACKAGE} ${cause}`)
      }
    },
  }
}
