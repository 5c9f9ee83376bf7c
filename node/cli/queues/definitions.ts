/** `meshmq definitions`: exports a cluster's configuration as JSON, compares it, and imports it or RabbitMQ's export. */
import { randomBytes } from 'node:crypto'
import type { Command } from 'commander'
import type { Client, Definitions, DefinitionsDiff } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import type { Omission } from '../../adapters/amqp/definitions/translate.ts'
import { digestToken } from '../../auth/passwords.ts'
import { addSessionOptions, muteWarnings, type SessionOptions, withClient } from '../connect/connect.ts'
import { printJson, printLine, printNote } from '../io/output.ts'

type User = NonNullable<Definitions['users']>[number]

interface ImportOptions extends SessionOptions {
  readonly vhost?: string
  readonly prune?: readonly string[]
  readonly dryRun?: boolean
  readonly requireLogin?: boolean
  readonly json?: boolean
}

const PRUNE_HELP = 'remove what matches this pattern and is not in the file; repeatable'
const collect = (pattern: string, earlier: readonly string[] = []) => [...earlier, pattern]

export function addDefinitionCommands(program: Command): void {
  const definitions = program
    .command('definitions')
    .description('export, compare and import queues, streams, bindings, settings and users as JSON, without messages')
  addSessionOptions(
    definitions
      .command('export')
      .description('print the definitions of the cluster')
      .option('--no-credentials', "leave out passwords, tokens and access keys, and Redis's lists and values"),
  ).action((options: SessionOptions & { readonly credentials: boolean }) =>
    withClient(options, async ({ admin }) =>
      printLine(JSON.stringify(await admin.exportDefinitions({ credentials: options.credentials }), undefined, 2)),
    ),
  )
  addSessionOptions(
    definitions
      .command('diff')
      .description('print what an import would change; exits with 0 if nothing, 1 if something, and 2 on failure')
      .argument('<file>', 'JSON that export has printed')
      .option('--prune <pattern>', PRUNE_HELP, collect)
      .option('--json', 'print the changes as JSON'),
  ).action(diffFile)
  addSessionOptions(
    definitions
      .command('import')
      .description('create or update the definitions in a file; nothing is removed without --prune')
      .argument('<file>', "JSON that export has printed, or RabbitMQ's definitions.json")
      .option('--prune <pattern>', PRUNE_HELP, collect)
      .option('--dry-run', 'check the file against the cluster, and change nothing')
      .option('--vhost <name>', "virtual host for RabbitMQ's export of a single one")
      .option('--require-login', "import RabbitMQ's users into a cluster that needs no login yet")
      .option('--json', 'print the result as JSON'),
  ).action(importFile)
  definitions
    .command('schema')
    .description('print the JSON Schema of definitions, for editors')
    .action(async () => printLine((await import('../../../client/admin/definitions/schema.ts')).definitionsSchema()))
  definitions.addHelpText(
    'after',
    `
Examples:
  $ meshmq definitions export --no-credentials > cluster.json
  $ meshmq definitions diff cluster.json --prune 'shop.#'
  $ meshmq definitions import cluster.json --prune 'shop.#'
  $ meshmq definitions import rabbitmq-definitions.json --dry-run

Without --no-credentials, an export has the hashes of passwords and tokens, so treat it as a secret.`,
  )
}

/** Returns the file's definitions if they have meshmq's format, and otherwise the JSON in RabbitMQ's. */
async function readFile(file: string, isExact: boolean, vhost?: string) {
  const { readJsonFile } = await import('../io/json-file.ts')
  // Of two lists `users`, as a merge may leave them, JSON keeps the second. Pruning would remove the users of the first.
  const json = readJsonFile(file, isExact)
  const { isRabbitFile } = await import('../../adapters/amqp/definitions/translate.ts')
  const { readDefinitions } = await import('../../../client/admin/definitions/schema.ts')
  // RabbitMQ's exports have a version, and its queues and exchanges need a virtual host. A file with neither is more
  // likely one of ours, with `name` in place of `queue`.
  const lacksHost = [json.queues, json.exchanges].flat().some((item) => isObject(item) && item.vhost === undefined)
  const isMistyped =
    vhost === undefined &&
    lacksHost &&
    !Object.keys(json).some((key) => /_version$|^(bindings|vhosts|permissions)$/.test(key))
  if (isRabbitFile(json) && !isMistyped) return { json }
  if (vhost !== undefined)
    throw new MeshError('Validation', `--vhost is for RabbitMQ's definitions, and ${file} has none`)
  return { json, own: readDefinitions(json) }
}

function needsOwnFormat(what: string, file: string): MeshError {
  const advice = "import it, and then use what 'meshmq definitions export' prints"
  return new MeshError('Validation', `${what} does not take RabbitMQ's format, which ${file} has; ${advice}`)
}

async function diffFile(file: string, options: ImportOptions): Promise<void> {
  const { own } = await readFile(file, true)
  if (own === undefined) throw needsOwnFormat('diff', file)
  await withClient(options, async ({ admin }) => {
    const diff = await admin.diffDefinitions(own, { prune: options.prune })
    for (const warning of diff.warnings) printNote(`warning: ${printable(warning)}`)
    if (options.json) await printJson(diff)
    else if (diff.changes.length > 0) await printLine(changeLines(diff).join('\n'))
    if (diff.changes.length > 0) process.exitCode = 1
  })
}

const marks = { create: '+', change: '~', remove: '-', keep: '!' }

function changeLines({ changes }: DefinitionsDiff): string[] {
  const shown = (value: unknown) => (value === null ? '(none)' : JSON.stringify(value))
  return changes
    .flatMap(({ action, kind, name, fields }) => [
      `${marks[action]} ${kind} ${name}`,
      ...fields.map(({ field, old, new: now }) => {
        const values = { create: [now], change: [old, now], remove: [old], keep: [old] }[action]
        return `    ${field}: ${values.map(shown).join(' -> ')}`
      }),
    ])
    .map(printable)
}

async function importFile(file: string, options: ImportOptions): Promise<void> {
  const { vhost, prune, dryRun = false, requireLogin = false } = options
  const { json, own } = await readFile(file, prune !== undefined, vhost)
  let plan: DefinitionsDiff | undefined
  const onPlan = (planned: DefinitionsDiff) => {
    plan = planned
    for (const line of changeLines(plan)) process.stderr.write(`${line}\n`)
    for (const warning of plan.warnings) printNote(`warning: ${printable(warning)}`)
  }
  if (own !== undefined) {
    await withClient(options, (client) =>
      dryRun
        ? client.admin.importDefinitions(own, { dryRun, prune, onPlan })
        : importOwnFormat(client, own, options, onPlan),
    )
    if (dryRun || options.json) await printResult(own, [], plan, options)
    return
  }
  if (prune !== undefined) throw needsOwnFormat('--prune', file)
  const { readRabbitFile, translate } = await import('../../adapters/amqp/definitions/translate.ts')
  const rabbitFile = readRabbitFile(json, vhost)
  await withClient(options, async (client) => {
    const current = await client.admin.exportDefinitions()
    const isOpen = await isOpenCluster(client)
    const { definitions, omissions } = await translate(rabbitFile, current, isOpen && !requireLogin)
    const admins = isOpen ? definitions.users.filter(({ rights, password }) => rights?.admin && password) : []
    await client.admin.importDefinitions(definitions, { dryRun: true, onPlan })
    if (!dryRun && admins[0] !== undefined) await importWithFirstUsers(client, definitions, admins[0], options)
    else if (!dryRun) {
      // Update the existing non-admin users before anything else. Otherwise an interrupted import could leave them with
      // old permissions that give access to a newly created virtual host.
      const others = new Set(current.users?.filter(({ rights }) => !rights?.admin).map(({ user }) => user))
      const users = definitions.users.filter(({ user }) => others.has(user))
      if (users.length > 0) await client.admin.importDefinitions({ users })
      await client.admin.importDefinitions(definitions)
    }
    await printResult(definitions, omissions, plan, options)
    if (admins.length === 0 || options.json) return
    const names = admins.map(({ user }) => user).join(', ')
    await printLine(`The cluster ${dryRun ? 'would require' : 'now requires'} a login. Admins: ${names}`)
  })
}

async function importOwnFormat(
  client: Client,
  definitions: Definitions,
  options: ImportOptions,
  onPlan: (plan: DefinitionsDiff) => void,
): Promise<void> {
  const { isAdmin } = await import('../../../client/admin/definitions/import.ts')
  const { prune } = options
  const admin = definitions.users?.filter(isAdmin).find(({ tokens = {} }) => {
    return !Object.hasOwn(tokens, 'import') && Object.keys(tokens).length < limits.tokensPerUserMax
  })
  const isOpen = admin !== undefined && (await isOpenCluster(client).catch(falseIfForbidden))
  if (!isOpen) return await client.admin.importDefinitions(definitions, { prune, onPlan })
  // Validate the import with a dry run before creating the first user.
  await client.admin.importDefinitions(definitions, { dryRun: true, prune, onPlan })
  await importWithFirstUsers(client, definitions, admin, options)
}

function falseIfForbidden(error: unknown): false {
  if (error instanceof MeshError && error.code === 'Forbidden') return false
  throw error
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
  options: ImportOptions,
): Promise<void> {
  const token = randomBytes(32).toString('base64url')
  const first = { ...admin, tokens: { ...admin.tokens, import: digestToken(token) } }
  muteWarnings(client)
  await client.admin.importDefinitions({ ...definitions, users: [first] }, { prune: options.prune })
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
  const answer = await Client.sessionOf(client).queries.ask('users', { consistent: true })
  return answer.isOpen
}

async function printResult(
  definitions: Definitions,
  omissions: readonly Omission[],
  plan: DefinitionsDiff | undefined,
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
    ...(definitions.protected && { protections: definitions.protected }),
    ...(definitions.residentPrefixes && { prefixes: definitions.residentPrefixes }),
  })
  if (options.json) {
    const imported = Object.fromEntries(lists.map(([name, { length }]) => [name, length]))
    return await printJson({ dryRun: options.dryRun === true, imported, omissions, plan })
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
