/** `meshmq definitions`: exports a cluster's configuration as JSON, and imports that or RabbitMQ's export. */
import { randomBytes } from 'node:crypto'
import type { Command } from 'commander'
import type { Client, Definitions } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import type { Omission } from '../../adapters/amqp/definitions/translate.ts'
import { digestToken } from '../../auth/passwords.ts'
import { addSessionOptions, muteWarnings, type SessionOptions, withClient } from '../connect/connect.ts'
import { readJsonFile } from '../io/config-file.ts'
import { printJson, printLine } from '../io/output.ts'

type User = NonNullable<Definitions['users']>[number]

interface ImportOptions extends SessionOptions {
  readonly vhost?: string
  readonly dryRun?: boolean
  readonly requireLogin?: boolean
  readonly json?: boolean
}

export function addDefinitionCommands(program: Command): void {
  const definitions = program
    .command('definitions')
    .description('export and import queues, streams, bindings, settings and users as JSON, without messages')
  addSessionOptions(definitions.command('export').description('print the definitions of the cluster')).action(
    (options: SessionOptions) =>
      withClient(options, async (client) =>
        printLine(JSON.stringify(await client.admin.exportDefinitions(), undefined, 2)),
      ),
  )
  addSessionOptions(
    definitions
      .command('import')
      .description('create or update the definitions in a file; everything else stays as it is')
      .argument('<file>', "JSON that export has printed, or RabbitMQ's definitions.json")
      .option('--dry-run', 'check the file against the cluster, and change nothing')
      .option('--vhost <name>', "virtual host for RabbitMQ's export of a single one")
      .option('--require-login', "import RabbitMQ's users into a cluster that needs no login yet")
      .option('--json', 'print the result as JSON'),
  ).action(importFile)
  definitions.addHelpText(
    'after',
    `
Examples:
  $ meshmq definitions export > cluster.json
  $ meshmq definitions import cluster.json
  $ meshmq definitions import rabbitmq-definitions.json --dry-run

If the cluster has users, the file has the hashes of their passwords and tokens, so treat it as a secret.`,
  )
}

async function importFile(file: string, options: ImportOptions): Promise<void> {
  const { vhost, dryRun = false, requireLogin = false } = options
  const json = readJsonFile(file)
  const { isRabbitFile, readRabbitFile, translate } = await import('../../adapters/amqp/definitions/translate.ts')
  if (!isRabbitFile(json)) {
    if (vhost !== undefined)
      throw new MeshError('Validation', `--vhost is for RabbitMQ's definitions, and ${file} has none`)
    await withClient(options, (client) =>
      dryRun ? client.admin.importDefinitions(json, { dryRun }) : importOwnFormat(client, json, options),
    )
    if (dryRun || options.json) await printResult(json, [], options)
    return
  }
  const rabbitFile = readRabbitFile(json, vhost)
  await withClient(options, async (client) => {
    const current = await client.admin.exportDefinitions()
    const isOpen = await isOpenCluster(client)
    const { definitions, omissions } = await translate(rabbitFile, current, isOpen && !requireLogin)
    const admins = isOpen ? definitions.users.filter(({ rights, password }) => rights?.admin && password) : []
    await client.admin.importDefinitions(definitions, { dryRun: true })
    if (!dryRun && admins[0] !== undefined) await importWithFirstUsers(client, definitions, admins[0], options)
    else if (!dryRun) {
      // Update the existing non-admin users before anything else. Otherwise an interrupted import could leave them with
      // old permissions that give access to a newly created virtual host.
      const others = new Set(current.users?.filter(({ rights }) => !rights?.admin).map(({ user }) => user))
      const users = definitions.users.filter(({ user }) => others.has(user))
      if (users.length > 0) await client.admin.importDefinitions({ users })
      await client.admin.importDefinitions(definitions)
    }
    await printResult(definitions, omissions, options)
    if (admins.length === 0 || options.json) return
    const names = admins.map(({ user }) => user).join(', ')
    await printLine(`The cluster ${dryRun ? 'would require' : 'now requires'} a login. Admins: ${names}`)
  })
}

async function importOwnFormat(client: Client, json: unknown, options: SessionOptions): Promise<void> {
  const { readDefinitions } = await import('../../../client/admin/definitions.ts')
  const definitions = readDefinitions(json)
  const { users = [] } = definitions
  const admin = users.find(({ rights, password, tokens = {} }) => {
    const hasRoom = !Object.hasOwn(tokens, 'import') && Object.keys(tokens).length < limits.tokensPerUserMax
    return rights?.admin && (password || Object.values(tokens).some(Boolean)) && hasRoom
  })
  const isOpen = admin !== undefined && (await isOpenCluster(client).catch(falseIf('Forbidden', 'Protocol')))
  // Validate the import with a dry run before creating the first user. A node of an older release has no dry run, and
  // gets a plain import.
  const isChecked =
    isOpen &&
    (await client.admin.importDefinitions(definitions, { dryRun: true }).then(() => true, falseIf('Unsupported')))
  if (isChecked) await importWithFirstUsers(client, definitions, admin, options)
  else await client.admin.importDefinitions(definitions)
}

function falseIf(...codes: readonly MeshError['code'][]): (error: unknown) => false {
  return (error) => {
    if (error instanceof MeshError && codes.includes(error.code)) return false
    throw error
  }
}

/**
 * Imports definitions into a cluster that has no users yet. Creating the first user closes the anonymous connection, so
 * the remaining users need a new connection. The admin's password is not known here. So the admin is created first with
 * a temporary token, and the new connection logs in with that token.
 */
async function importWithFirstUsers(
  client: Client,
  definitions: Definitions,
  admin: User,
  options: SessionOptions,
): Promise<void> {
  const token = randomBytes(32).toString('base64url')
  const first = { ...admin, tokens: { ...admin.tokens, import: digestToken(token) } }
  muteWarnings(client)
  await client.admin.importDefinitions({ ...definitions, users: [first] })
  await client.close()
  await withClient({ ...options, token }, async (own) => {
    await own.admin.importDefinitions({ users: definitions.users!.filter((user) => user !== admin) })
    muteWarnings(own)
    await own.admin.setUser(admin.user, { tokens: { import: null } })
  })
}

/** Whether the cluster has neither users nor tokens. */
async function isOpenCluster(client: Client): Promise<boolean> {
  const { Client } = await import('../../../client/client.ts')
  const answer = await Client.sessionOf(client).requests.query('users', { consistent: true })
  return answer.isOpen
}

async function printResult(
  definitions: Definitions,
  omissions: readonly Omission[],
  options: ImportOptions,
): Promise<void> {
  const { virtualHosts = [], exchanges = [], queues = [], settings = [], users = [], streams, schedules } = definitions
  const { policies = [] } = definitions
  const bindings = [
    ...exchanges.flatMap((each) => each.boundTo ?? []),
    ...[...queues, ...(streams ?? [])].flatMap(({ bindings = [], boundTo = [] }) => [...bindings, ...boundTo]),
  ]
  const lists = Object.entries({
    virtualHosts,
    exchanges,
    queues,
    ...(streams && { streams }),
    bindings,
    overrides: settings,
    ...(policies.length > 0 && { policies }),
    users,
    ...(schedules && { schedules }),
    ...(definitions.limits && { limits: Object.keys(definitions.limits) }),
    ...(definitions.residentPrefixes && { prefixes: definitions.residentPrefixes }),
  })
  if (options.json) {
    const imported = Object.fromEntries(lists.map(([name, { length }]) => [name, length]))
    return await printJson({ dryRun: options.dryRun === true, imported, omissions })
  }
  const counts = lists.map(
    ([name, { length }]) =>
      `${length} ${(length === 1 ? name.replace(/ies$/, 'y').replace(/s$/, '') : name).replace('Host', ' host')}`,
  )
  const lines = [`${options.dryRun ? 'Would import' : 'Imported'} ${counts.join(', ')}.`]
  if (omissions.length > 0) lines.push('Not imported, or only in part:')
  for (const { kind, name, vhost, reason } of omissions) {
    lines.push(`  ${kind} '${name}'${vhost === undefined ? '' : ` in '${vhost}'`}: ${reason}`)
  }
  await printLine(lines.map(printable).join('\n'))
}

/** Names from the imported file may contain control characters. */
function printable(line: string): string {
  return line.replace(/\p{Control}/gu, encodeURIComponent)
}
