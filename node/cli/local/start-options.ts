/**
 * Merges the options of `meshmq start` from a file, the environment (secrets) and flags. Flags take precedence.
 *
 * node/config/config.ts validates the values.
 */

import path from 'node:path'
import { MeshError } from '../../../wire/errors.ts'
import { isObject } from '../../../wire/guards.ts'
import { adapters as builtInAdapters } from '../../adapters/list.ts'
import type { AdapterList } from '../../adapters/shared/adapter.ts'
import { expandHome, readTextFile } from '../../base/text-file.ts'
import { unknownOptions } from '../../config/config.ts'
import type { NodeOptions } from '../../index.ts'
import { type LogLevel, logLevels } from '../../logging/logger.ts'
import { standardLogger } from '../../logging/standard-logger.ts'
import { readConfigFile } from '../io/config-file.ts'
import { collectTokens } from '../io/parse.ts'
import { nameSources } from '../process/stack-traces.ts'

export interface StartCommandOptions {
  readonly id?: string
  readonly listen?: string
  readonly cluster?: Readonly<Record<string, string>>
  readonly join?: readonly string[]
  readonly advertise?: string
  readonly voter?: boolean
  readonly data?: string
  readonly config?: string
  readonly clusterName?: string
  readonly secret?: string
  readonly secretFile?: string
  readonly accessKeySecretFile?: string
  readonly token?: readonly string[]
  readonly origin?: readonly string[]
  readonly proxyProtocol?: readonly string[]
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsCa?: string
  readonly tlsClientCa?: string
  readonly tlsPlain?: string
  readonly bucketEndpoint?: string
  readonly bucketRegion?: string
  readonly bucketCredentialsFile?: string
  readonly bucketLocalBytes?: number
  readonly logLevel?: string
  readonly json?: boolean
  readonly dryRun?: boolean
  /** The values of the adapters' flags, by flag name, such as `amqp` for `--amqp`. */
  readonly [adapter: string]: unknown
}

const required = { id: '--id', listen: '--listen', dataDir: '--data' }

export function gatherOptions(options: StartCommandOptions, adapters: AdapterList = builtInAdapters): NodeOptions {
  const given = {
    id: options.id,
    listen: options.listen,
    cluster: options.cluster,
    join: options.join,
    advertise: options.advertise,
    voter: options.voter,
    dataDir: options.data,
    clusterName: options.clusterName,
    secret: options.secret ?? secretFromElsewhere(options.secretFile, process.env.MESHMQ_SECRET),
    accessKeySecret: secretFromElsewhere(options.accessKeySecretFile, process.env.MESHMQ_ACCESS_KEY_SECRET),
    tokens: options.token ?? (process.env.MESHMQ_TOKENS?.trim() ? collectTokens(process.env.MESHMQ_TOKENS) : undefined),
    origins: options.origin,
    proxyProtocol: options.proxyProtocol,
  }
  const file = options.config === undefined ? {} : readConfigFile(options.config)
  const named = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
  const merged: Record<string, unknown> = {
    ...file,
    ...named,
    ...withFlags('tls', file.tls, {
      cert: options.tlsCert,
      key: options.tlsKey,
      ca: options.tlsCa,
      clientCa: options.tlsClientCa,
      plain: options.tlsPlain,
    }),
    ...withFlags('bucket', file.bucket, {
      endpoint: options.bucketEndpoint,
      region: options.bucketRegion,
      credentialsFile: options.bucketCredentialsFile,
      localBytes: options.bucketLocalBytes,
    }),
  }
  for (const [name, { addressFlags, listFlags, switchFlags }] of Object.entries(adapters)) {
    const flags = Object.keys({ ...addressFlags, ...listFlags, ...switchFlags }).map((field) => [
      field,
      `${name}${field[0]!.toUpperCase()}${field.slice(1)}`,
    ])
    // An adapter's flag replaces one field of that adapter's option. The other fields from the config file stay.
    for (const [field, flag] of [['listen', name], ...flags] as [string, string][]) {
      if (options[flag] !== undefined)
        merged[name] = { ...(isObject(merged[name]) && merged[name]), [field]: options[flag] }
    }
  }
  // Secrets may contain any character, so no variable holds a list.
  const secondSecret = process.env.MESHMQ_SECOND_SECRET
  if (secondSecret?.trim()) {
    if (merged.secret === undefined)
      throw new MeshError('Validation', 'MESHMQ_SECOND_SECRET needs a first secret, such as MESHMQ_SECRET')
    merged.secret = [merged.secret, secondSecret].flat()
  }
  checkNames(merged, options.config, adapters)
  if (typeof merged.dataDir === 'string' && merged.dataDir !== '')
    merged.dataDir = path.resolve(expandHome(merged.dataDir))
  return { ...merged, logger: chooseLogger(options, file.logger) } as unknown as NodeOptions
}

/** Unknown options are reported first, because a misspelled option is often the reason for a missing one. */
function checkNames(merged: Readonly<Record<string, unknown>>, file: string | undefined, adapters: AdapterList): void {
  const unknown = unknownOptions(merged, adapters)
  if (unknown.length > 0) throw new MeshError('Validation', `${file}: ${unknown.join('; ')}`)
  const missing = Object.entries(required).flatMap(([option, flag]) => (Object.hasOwn(merged, option) ? [] : [flag]))
  if (!Object.hasOwn(merged, 'cluster') && !Object.hasOwn(merged, 'join')) missing.push('--cluster or --join')
  if (missing.length === 0) return
  throw new MeshError('Validation', `start needs ${missing.join(', ')}, or a --config that has them`)
}

/** Each flag overrides one field of an object-valued option of the config file, such as `tls`. */
function withFlags(
  option: string,
  fromFile: unknown,
  flags: Readonly<Record<string, unknown>>,
): Record<string, unknown> {
  const given = Object.entries(flags).filter(([, value]) => value !== undefined)
  // If the file's value is not an object and no flag is given, override nothing. node/config/config.ts then rejects an
  // invalid value.
  if (given.length === 0 && !isObject(fromFile)) return {}
  const all = [...Object.entries(isObject(fromFile) ? fromFile : {}), ...given]
  return {
    [option]: Object.fromEntries(
      all.map(([name, value]) => [name, typeof value === 'string' ? expandHome(value) : value]),
    ),
  }
}

function secretFromElsewhere(file: string | undefined, variable: string | undefined): string | undefined {
  if (file === undefined) return variable || undefined
  const secret = readTextFile(file).trim()
  if (secret === '') throw new MeshError('Validation', `${file} is empty: it must hold the secret`)
  return secret
}

/** In the config file, false disables logging. */
function chooseLogger(options: StartCommandOptions, fromFile: unknown) {
  const level = options.logLevel ?? fromFile ?? 'info'
  if (!logLevels.includes(level as LogLevel)) return level
  return standardLogger(level as LogLevel, options.json ? 'json' : 'text', nameSources)
}
