/** The options that all nodes of `meshmq dev` share: those of `--config`, and the identity provider of `--issuer`. */

import { randomBytes } from 'node:crypto'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { isObject } from '../../../wire/guards.ts'
import { issuerNameProblem } from '../../../wire/model/trust.ts'
import type { AdapterList } from '../../adapters/shared/adapter.ts'
import { readTextFile } from '../../base/text-file.ts'
import type { IssuerOptions } from '../../config/options.ts'
import { printNote } from '../io/output.ts'
import { collectTokens, parseInteger } from '../io/parse.ts'
import type { DevIssuer } from './dev-issuer.ts'
import type { DevPortFlags } from './dev-ports.ts'

/** The options of a file that say where one node runs, or that a flag of `meshmq dev` decides. */
const OWN_OPTIONS = [
  'id',
  'listen',
  'dataDir',
  'cluster',
  'join',
  'advertise',
  'voter',
  'tls',
  'proxyProtocol',
  'logger',
]
const OWN_ADAPTER_FIELDS = ['listen', 'advertise', 'url']
const DEFAULT_AUDIENCE = 'web'

export interface DevConfigFlags extends DevPortFlags {
  readonly data: string
  readonly origin?: readonly string[]
  readonly config?: string
  readonly issuer?: string
  readonly issuerPort?: number
}

export interface DevConfig extends Disposable {
  /** The flags of `meshmq start` that give a node these options. */
  readonly flags: readonly string[]
  /** A token with all permissions, if the nodes have any. */
  readonly token: string | undefined
  readonly hasAccessKeySecret: boolean
  /** Tells the user how to log in. */
  readonly lines: readonly string[]
}

export function addDevConfigOptions(command: Command): void {
  command
    .option('--config <file>', "JSON file with options for all nodes, as for 'meshmq start'")
    .option('--issuer <name>', 'run an identity provider of this name, which signs a token for anybody', parseIssuer)
    .option('--issuer-port <port>', 'port of that provider (default: the one below --port)', parseInteger(1, 65_535))
}

function parseIssuer(name: string): string {
  const problem = issuerNameProblem(name)
  if (problem !== undefined) throw new InvalidArgumentError(problem)
  return name
}

/** `opened` has the adapters whose ports the cluster opens. The data folder must exist. */
export async function openDevConfig(
  flags: DevConfigFlags,
  adapters: AdapterList,
  opened: ReadonlyMap<string, number>,
): Promise<DevConfig> {
  const { data, config, issuer: name } = flags
  if (name === undefined && flags.issuerPort !== undefined)
    throw new MeshError('Validation', '--issuer-port needs --issuer')
  const options = config === undefined ? {} : await sharedOptions(config, adapters, opened)
  const variable = process.env.MESHMQ_TOKENS?.trim()
  let [token] = (variable ? collectTokens(variable) : [options.tokens].flat()).filter(
    (each) => typeof each === 'string',
  )
  const lines = token === undefined ? [] : ["Login: set MESHMQ_TOKEN to one of the nodes' tokens"]
  // A cluster without tokens and users would give every customer all permissions. Later starts keep the token, since
  // the cluster may have no admin.
  const tokenFile = path.join(data, 'admin-token')
  if (token === undefined && (name !== undefined || existsSync(tokenFile))) {
    token = storedToken(tokenFile)
    options.tokens = [token]
    lines.push(`Login for services and the CLI: MESHMQ_TOKEN=${token}`)
  }
  let issuer: DevIssuer | undefined
  if (name !== undefined) {
    issuer = await addIssuer(options, name, flags)
    const { url, audience } = issuer.options
    lines.push(`Tokens for --trust '${name}:aud=${[audience].flat()[0]}': ${url}/token?sub=ann`)
  }
  const file = Object.keys(options).length === 0 ? undefined : path.join(data, 'options.json')
  if (file !== undefined) writeFileSync(file, JSON.stringify(options), { mode: 0o600 })
  return {
    flags: file === undefined ? [] : ['--config', file],
    token,
    hasAccessKeySecret: Boolean(process.env.MESHMQ_ACCESS_KEY_SECRET || options.accessKeySecret),
    lines,
    [Symbol.dispose]() {
      issuer?.close()
      // The file may have copies of secrets.
      if (file !== undefined) rmSync(file, { force: true })
    },
  }
}

/** Leaves out the options that cannot apply to all nodes, so that the file of a production node can be used as it is. */
async function sharedOptions(file: string, adapters: AdapterList, opened: ReadonlyMap<string, number>) {
  // Other commands start faster without the packages that these two load.
  const { readConfigFile } = await import('../io/config-file.ts')
  const { unknownOptions } = await import('../../config/config.ts')
  const options = readConfigFile(file)
  const unknown = unknownOptions(options, adapters)
  if (unknown.length > 0) throw new MeshError('Validation', `${file}: ${unknown.join('; ')}`)
  const ignored: string[] = []
  const drop = (from: Record<string, unknown>, names: readonly string[], prefix = '') => {
    for (const name of names.filter((each) => Object.hasOwn(from, each))) {
      ignored.push(prefix + name)
      delete from[name]
    }
  }
  drop(options, [...OWN_OPTIONS, ...Object.keys(adapters).filter((name) => !opened.has(name))])
  for (const name of opened.keys()) if (isObject(options[name])) drop(options[name], OWN_ADAPTER_FIELDS, `${name}.`)
  if (ignored.length > 0) printNote(`${file}: ignoring ${ignored.join(', ')}: meshmq dev and its flags set these`)
  return options
}

/** The provider stands in for an issuer of the same name in the file, and takes over its audience. */
async function addIssuer(options: Record<string, unknown>, name: string, flags: DevConfigFlags): Promise<DevIssuer> {
  const issuers = (isObject(options.issuers) ? options.issuers : {}) as Record<string, Partial<IssuerOptions> | null>
  const { startDevIssuer } = await import('./dev-issuer.ts')
  const issuer = await startDevIssuer({
    port: flags.issuerPort ?? flags.port - 1,
    audience: issuers[name]?.audience ?? DEFAULT_AUDIENCE,
    origins: flags.origin ?? [options.origins].flat(),
  })
  options.issuers = { ...issuers, [name]: issuer.options }
  return issuer
}

/** The first start creates the file, so that the token stays the same as long as the data exists. */
function storedToken(file: string): string {
  if (!existsSync(file)) writeFileSync(file, `${randomBytes(24).toString('hex')}\n`, { mode: 0o600, flush: true })
  return readTextFile(file).trim()
}
