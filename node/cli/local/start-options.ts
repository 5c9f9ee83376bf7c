/**
 * Gathers the options of `meshmq start` from a file, the environment (secrets) and the command line, which wins.
 *
 * node/config/config.ts checks whether the values make sense.
 */
import path from 'node:path'
import { MeshError } from '../../../wire/errors.ts'
import { unknownOptions } from '../../config/config.ts'
import type { NodeOptions } from '../../index.ts'
import { type LogLevel, logLevels } from '../../logging/logger.ts'
import { standardLogger } from '../../logging/standard-logger.ts'
import { readConfigFile } from '../io/config-file.ts'
import { collectTokens } from '../io/parse.ts'
import { expandHome, readTextFile } from '../io/text-file.ts'
import { nameSources } from '../process/stack-traces.ts'

export interface StartCommandOptions {
  readonly id?: string
  readonly listen?: string
  readonly cluster?: Readonly<Record<string, string>>
  readonly data?: string
  readonly config?: string
  readonly clusterName?: string
  readonly secret?: string
  readonly secretFile?: string
  readonly token?: readonly string[]
  readonly origin?: readonly string[]
  readonly amqp?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsCa?: string
  readonly tlsPlain?: string
  readonly logLevel?: string
  readonly json?: boolean
}

/** Options without a default, by their names in the file. */
const needed = { id: '--id', listen: '--listen', dataDir: '--data', cluster: '--cluster' }

export function gatherOptions(options: StartCommandOptions): NodeOptions {
  const given = {
    id: options.id,
    listen: options.listen,
    cluster: options.cluster,
    dataDir: options.data,
    clusterName: options.clusterName,
    secret: options.secret ?? secretFromElsewhere(options.secretFile),
    tokens: options.token ?? (process.env.MESHMQ_TOKENS?.trim() ? collectTokens(process.env.MESHMQ_TOKENS) : undefined),
    origins: options.origin,
    amqp: options.amqp === undefined ? undefined : { listen: options.amqp },
  }
  const file = options.config === undefined ? {} : readConfigFile(options.config)
  const named = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
  const merged: Record<string, unknown> = { ...file, ...named, ...tlsOf(options, file.tls) }
  refuseIncomplete(merged, options.config)
  if (typeof merged.dataDir === 'string' && merged.dataDir !== '')
    merged.dataDir = path.resolve(expandHome(merged.dataDir))
  return { ...merged, logger: chooseLogger(options, file.logger) } as unknown as NodeOptions
}

/**
 * Refuses unknown and missing options. The unknown ones are reported first, because a misspelled option is often the
 * reason for a missing one.
 */
function refuseIncomplete(merged: Readonly<Record<string, unknown>>, file: string | undefined): void {
  const unknown = unknownOptions(merged)
  if (unknown.length > 0) throw new MeshError('Validation', `${file}: ${unknown.join('; ')}`)
  const missing = Object.entries(needed).flatMap(([option, flag]) => (Object.hasOwn(merged, option) ? [] : [flag]))
  if (missing.length === 0) return
  throw new MeshError('Validation', `start needs ${missing.join(', ')}, or a --config that has them`)
}

/** Each flag wins over the same option in the file. */
function tlsOf({ tlsCert, tlsKey, tlsCa, tlsPlain }: StartCommandOptions, fromFile: unknown): { tls?: unknown } {
  const flags = Object.entries({ cert: tlsCert, key: tlsKey, ca: tlsCa, plain: tlsPlain })
  const given = flags.filter(([, value]) => value !== undefined)
  // node/config/config.ts refuses values that are no object.
  const isObject = typeof fromFile === 'object' && fromFile !== null
  if (given.length === 0 && !isObject) return {}
  const all = [...Object.entries(isObject ? fromFile : {}), ...given]
  return {
    tls: Object.fromEntries(all.map(([name, value]) => [name, typeof value === 'string' ? expandHome(value) : value])),
  }
}

function secretFromElsewhere(file: string | undefined): string | undefined {
  if (file === undefined) return process.env.MESHMQ_SECRET || undefined
  const secret = readTextFile(file).trim()
  if (secret === '') throw new MeshError('Validation', `${file} is empty: it must hold the secret`)
  return secret
}

/** The file may name a log level, or say false for silence. */
function chooseLogger(options: StartCommandOptions, fromFile: unknown) {
  const level = options.logLevel ?? fromFile ?? 'info'
  if (!logLevels.includes(level as LogLevel)) return level
  return standardLogger(level as LogLevel, options.json ? 'json' : 'text', nameSources)
}
