/** `meshmq user`: lists, creates, changes and removes users. */

import { randomBytes } from 'node:crypto'
import process from 'node:process'
import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import type { AccessKey, Client, UserChanges, UserInfo, UserRights } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { rejectProblem } from '../../../wire/model/name-checks.ts'
import { sharedSourceOf } from '../../../wire/model/permissions/decisions.ts'
import {
  type PatternRight,
  type PlainRight,
  patternPermissions,
  plainPermissions,
} from '../../../wire/model/permissions/types.ts'
import { permissionProblem } from '../../../wire/model/permissions/validation.ts'
import { claimWarnings, patternWarnings } from '../../../wire/model/permissions/warnings.ts'
import {
  ALL_QUOTAS,
  allQuotaNouns,
  isSizeQuota,
  type QuotaChanges,
  type UserQuotas,
} from '../../../wire/model/quotas.ts'
import { trustWarnings } from '../../../wire/model/trust.ts'
import { addSessionOptions, muteWarnings, type SessionOptions, withClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { readNewPassword } from '../io/password-prompt.ts'
import { parseSize } from '../io/size.ts'
import { canActions, canKinds, explain, explainKey, withClaims } from './user-can.ts'
import { allow, deny } from './user-permissions.ts'
import { checkDroppedRules, type TrustOptions, trustChangesOf } from './user-trust.ts'

const TOKEN_BYTES = 32

type PermissionOptions = { readonly [R in PatternRight]?: readonly string[] } & { readonly [R in PlainRight]?: boolean }

/** `none` removes a quota. It stands for null, which commander does not accept from a parser. */
type QuotaOptions = { readonly [Q in keyof UserQuotas as `max${Capitalize<Q>}`]?: number | 'none' }

const quotaFlags = {
  queues: ['--max-queues', 'maxQueues'],
  dedupIds: ['--max-dedup-ids', 'maxDedupIds'],
  connections: ['--max-connections', 'maxConnections'],
  schedules: ['--max-schedules', 'maxSchedules'],
  keys: ['--max-keys', 'maxKeys'],
  storeBytes: ['--max-store-bytes', 'maxStoreBytes'],
  partitions: ['--max-partitions', 'maxPartitions'],
  diskBytes: ['--max-disk-bytes', 'maxDiskBytes'],
  streamBindings: ['--max-stream-bindings', 'maxStreamBindings'],
  redisKeys: ['--max-redis-keys', 'maxRedisKeys'],
  redisBytes: ['--max-redis-bytes', 'maxRedisBytes'],
  redisGroups: ['--max-redis-groups', 'maxRedisGroups'],
  redisPendingEntries: ['--max-redis-pending-entries', 'maxRedisPendingEntries'],
  exchanges: ['--max-exchanges', 'maxExchanges'],
  bindings: ['--max-bindings', 'maxBindings'],
  consumers: ['--max-consumers', 'maxConsumers'],
  responders: ['--max-responders', 'maxResponders'],
  queuedMessages: ['--max-queued-messages', 'maxQueuedMessages'],
  delayedMessages: ['--max-delayed-messages', 'maxDelayedMessages'],
  redisConsumers: ['--max-redis-consumers', 'maxRedisConsumers'],
  redisGaps: ['--max-redis-gaps', 'maxRedisGaps'],
  transactionBatches: ['--max-transaction-batches', 'maxTransactionBatches'],
  committedOffsets: ['--max-committed-offsets', 'maxCommittedOffsets'],
  producers: ['--max-producers', 'maxProducers'],
  groupMembers: ['--max-group-members', 'maxGroupMembers'],
  scheduleBytes: ['--max-schedule-bytes', 'maxScheduleBytes'],
  attributeBytes: ['--max-attribute-bytes', 'maxAttributeBytes'],
  redrives: ['--max-redrives', 'maxRedrives'],
  messagesPerSecond: ['--max-messages-per-second', 'maxMessagesPerSecond'],
  bytesPerSecond: ['--max-bytes-per-second', 'maxBytesPerSecond'],
  connectionsPerIdentity: ['--max-connections-per-identity', 'maxConnectionsPerIdentity'],
  privateQueuesPerIdentity: ['--max-private-queues-per-identity', 'maxPrivateQueuesPerIdentity'],
} as const satisfies Record<keyof UserQuotas, readonly [string, keyof QuotaOptions]>

interface SecretOptions extends TrustOptions {
  readonly newPasswordFile?: string
  readonly scram?: boolean
  readonly newToken?: string
  readonly accessKey?: boolean
}

interface RevokeOptions {
  readonly dropToken?: string
  readonly dropAccessKey?: string
  readonly password: boolean
}

const texts: Readonly<Record<PatternRight, string>> = {
  publish: 'publish, and send requests, on topics that match; repeatable',
  subscribe: 'bind queues to topics that match; repeatable',
  respond: 'respond to requests on topics that match; repeatable',
  queues: 'read, write and configure together, but without deleting; repeatable',
  read: 'consume and read queues, streams, groups and keys that match, or with #key:STREAM/PATTERN some keys of one stream or store; repeatable',
  write: 'send and append to queues, streams, exchanges and keys that match; repeatable',
  configure: 'create, change, bind, purge and delete what matches; repeatable',
}

export function addUserCommands(program: Command): void {
  const user = program.command('user').description('list, create, change and remove users')
  const list = user.command('ls').alias('list').description('list all users').option('--json', 'print a JSON array')
  list.addHelpText('after', example('meshmq user ls'))
  addSessionOptions(list).action(listUsers)
  const add = user.command('add').description('create a user').argument('<name>', 'name of the user')
  add.addHelpText(
    'after',
    example("meshmq user add billing --new-token main --queues 'billing.#' --subscribe 'orders.#'"),
  )
  addSessionOptions(addQuotaOptions(addPermissionOptions(addSecretOptions(add)))).action(addUser)
  const passwd = user
    .command('passwd')
    .description("change a user's password, tokens, access keys or trust rules, or your own password")
    .argument('<name>', 'name of the user')
  passwd
    .option('--drop-token <name>', 'revoke a token, and close its connections')
    .option('--drop-access-key <id>', 'revoke an access key')
    .option('--drop-trust <rule>', 'drop a trust rule, and close its connections; repeatable', collect)
    .option('--no-password', 'remove the password')
    .addHelpText('after', example('meshmq user passwd ann'))
  addSessionOptions(addSecretOptions(passwd)).action(changeSecrets)
  for (const [name, text] of Object.entries({ allow: 'grant permissions', deny: 'revoke permissions' })) {
    const change = user.command(name).description(text).argument('<name>', 'name of the user')
    change.addHelpText('after', example(`meshmq user ${name} billing --publish 'invoices.*'`))
    addSessionOptions(addPermissionOptions(change)).action(
      (userName: string, options: PermissionOptions & SessionOptions) =>
        changePermissions(userName, options, name === 'allow'),
    )
  }
  const can = user.command('can').description('tell whether a user has a permission, and why; exits with 1 if not')
  can
    .argument('<name>', 'name of the user')
    .addArgument(new Argument('<permission>', 'what the user wants to do').choices(canActions))
    .argument('[subject]', 'name of the topic, queue, stream, group or key')
    .addOption(
      new Option('--kind <kind>', "also apply the patterns for this kind, which Kafka's ACLs create").choices(canKinds),
    )
    .option('--key <key>', 'ask about reading only this key of the stream or store')
    .option('--claim <name=value>', "a claim of the token, for the user's placeholders; repeatable", collect)
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq user can reports read shop.orders'))
  addSessionOptions(can).action(explainPermission)
  const quota = user.command('quota').description("limit a user's share of the disk, queues, connections and more")
  quota.argument('<name>', 'name of the user')
  quota.addHelpText('after', example('meshmq user quota billing --max-disk-bytes 10GiB --max-queues none'))
  addSessionOptions(addQuotaOptions(quota)).action(changeQuotas)
  const remove = user
    .command('rm')
    .aliases(['remove', 'delete'])
    .description('remove a user, and close its connections')
  remove.argument('<name>', 'name of the user').option('-y, --yes', 'do not ask for confirmation')
  remove.addHelpText('after', example('meshmq user rm billing'))
  addSessionOptions(remove).action(removeUser)
}

function addSecretOptions(command: Command): Command {
  return command
    .option('--new-password-file <file>', 'file with the new password (MESHMQ_NEW_PASSWORD; default: a prompt)')
    .option('--scram', 'let Kafka clients use the new password with SCRAM')
    .option('--no-scram', 'do not keep SCRAM with your own new password')
    .option('--new-token <name>', 'generate a token with this name, and print it')
    .option('--access-key', 'generate an access key for SQS and SNS clients, and print it')
    .option(
      '--trust <rule>',
      'let the identities that match ISSUER:CLAIM=VALUE[&CLAIM=VALUE] log in; repeatable',
      collect,
    )
}

function collect(value: string, previous: readonly string[] = []): string[] {
  return [...previous, value]
}

function addPermissionOptions(command: Command): Command {
  for (const permission of Object.keys(patternPermissions) as PatternRight[]) {
    command.option(`--${permission} <pattern>`, texts[permission], collect)
  }
  for (const [permission, text] of Object.entries(plainPermissions)) command.option(`--${permission}`, text)
  return command
}

function addQuotaOptions(command: Command): Command {
  for (const quota of ALL_QUOTAS) {
    const parse = isSizeQuota(quota) ? parseSizeQuota : parseQuota
    command.option(`${quotaFlags[quota][0]} <n>`, `maximum number of ${allQuotaNouns[quota]}, or none`, parse)
  }
  return command
}

function parseQuota(text: string): number | 'none' {
  if (text === 'none') return text
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError("It must be a whole number of at least 0, or 'none'.")
}

function parseSizeQuota(text: string): number | 'none' {
  return text === 'none' || text === '0' ? parseQuota(text) : parseSize(text)
}

function quotasOf(options: QuotaOptions): QuotaChanges {
  const all = ALL_QUOTAS.map((quota) => [quota, options[quotaFlags[quota][1]]] as const)
  const given = all.filter(([, most]) => most !== undefined)
  return Object.fromEntries(given.map(([quota, most]) => [quota, most === 'none' ? null : most]))
}

async function changeQuotas(name: string, options: QuotaOptions & SessionOptions): Promise<void> {
  const quotas = quotasOf(options)
  if (Object.keys(quotas).length === 0) {
    throw new MeshError('Validation', `name a quota: ${ALL_QUOTAS.map((quota) => quotaFlags[quota][0]).join(', ')}`)
  }
  await withClient(options, async (client) => {
    await userNamed(client, name)
    await client.admin.setUser(name, { quotas })
  })
}

async function listUsers(options: SessionOptions & { readonly json?: boolean }): Promise<void> {
  const users = await withClient(options, (client) => client.admin.users())
  if (options.json) return printJson(users)
  if (users.length === 0) return printLine('no users')
  const hasQuotas = users.some(({ quotas }) => quotas !== undefined)
  const hasKeys = users.some(({ accessKeys }) => accessKeys !== undefined)
  const hasRules = users.some(({ trust }) => trust !== undefined)
  const rows = users.map((each) => {
    const { user, hasPassword, hasScram, tokens, accessKeys = [], trust = [] } = each
    const logins = [
      hasScram ? 'yes, SCRAM' : hasPassword ? 'yes' : 'no',
      tokens.join(' '),
      ...(hasKeys ? [accessKeys.join(' ')] : []),
      ...(hasRules ? [trust.join(', ')] : []),
    ]
    return [user, ...logins, describePermissions(each), ...(hasQuotas ? [describeQuotas(each)] : [])].map(
      (cell) => cell || '-',
    )
  })
  const logins = ['PASSWORD', 'TOKENS', ...(hasKeys ? ['ACCESS KEYS'] : []), ...(hasRules ? ['TRUSTS'] : [])]
  await printTable(['USER', ...logins, 'RIGHTS', ...(hasQuotas ? ['QUOTAS'] : [])], rows)
}

function describePermissions({ rights, denied = {} }: UserInfo): string {
  const describe = (all: UserRights) => {
    const given = Object.entries(all).filter(([, value]) => value !== undefined && value !== false)
    return given.map(([permission, value]) => (Array.isArray(value) ? `${permission}=${value.join(',')}` : permission))
  }
  return [...describe(rights), ...describe(denied).map((text) => `denied:${text}`)].join(' ')
}

function describeQuotas({ quotas = {}, usage }: UserInfo): string {
  const set = ALL_QUOTAS.filter((quota) => quotas[quota] !== undefined)
  // The quotas for each identity have no usage.
  const used: UserQuotas = usage ?? {}
  return set.map((quota) => `${quota}=${quota in used ? `${used[quota]}/` : ''}${quotas[quota]}`).join(' ')
}

async function addUser(
  name: string,
  options: SecretOptions & PermissionOptions & QuotaOptions & SessionOptions,
): Promise<void> {
  const trust = trustChangesOf(options)
  const changes = { ...(await secretsOf(options)), trust, rights: permissionsOf(options), quotas: quotasOf(options) }
  const key = await withClient(options, async (client) => {
    const isKnown = (await client.admin.users()).some(({ user }) => user === name)
    if (isKnown) throw new MeshError('Precondition', `there is a user '${name}' already`)
    return setUser(client, name, changes, options)
  })
  await printSecrets(changes, key)
}

async function changeSecrets(name: string, options: SecretOptions & SessionOptions & RevokeOptions): Promise<void> {
  const { dropToken, dropAccessKey, dropTrust, password } = options
  const trust = trustChangesOf(options)
  const isRevoking = dropToken !== undefined || dropAccessKey !== undefined || dropTrust !== undefined || !password
  const secrets: UserChanges =
    isRevoking && !options.newToken && !options.newPasswordFile && options.scram === undefined
      ? {}
      : await secretsOf(options)
  const changes: UserChanges = {
    ...secrets,
    trust,
    ...(!password && { password: null }),
    tokens: { ...secrets.tokens, ...(dropToken !== undefined && { [dropToken]: null }) },
    ...(dropAccessKey !== undefined && { accessKeys: { [dropAccessKey]: null } }),
  }
  const key = await withClient(options, async (client) => {
    const known = await userNamed(client, name).catch((error: unknown) => {
      // Only admins may look users up, so ignore Forbidden here. Others may still change their own password.
      if (!(error instanceof MeshError) || error.code !== 'Forbidden') throw error
    })
    // Dropping an unknown access key is an error, so that a mistyped id does not look like a successful revocation.
    if (known && dropAccessKey !== undefined && !known.accessKeys?.includes(dropAccessKey)) {
      throw new MeshError('NotFound', `the user '${name}' has no access key with this id: see meshmq user ls`)
    }
    if (known) checkDroppedRules(known, options)
    return setUser(client, name, changes, options)
  })
  await printSecrets(changes, key)
}

/** With `--access-key`, also generates an access key for the user, and returns that key. */
async function setUser(
  client: Client,
  name: string,
  changes: UserChanges,
  options: SecretOptions,
): Promise<AccessKey | undefined> {
  const { admin } = client
  const warnings = options.trust === undefined ? [] : trustWarnings(options.trust, await client.admin.cluster())
  const key = options.accessKey ? await admin.generateAccessKey() : undefined
  // Warnings are muted, because creating the first user or changing the caller's own credentials ends this connection.
  muteWarnings(client)
  await admin.setUser(name, { ...changes, ...(key && { accessKeys: { ...changes.accessKeys, [key.id]: true } }) })
  const ofPermissions = [...patternWarnings(changes), ...claimWarnings(name, changes, options.trust !== undefined)]
  for (const warning of [...warnings, ...ofPermissions]) printNote(`warning: ${warning}`)
  return key
}

async function changePermissions(
  name: string,
  options: PermissionOptions & SessionOptions,
  isGrant: boolean,
): Promise<void> {
  const requested = permissionsOf(options)
  if (Object.keys(requested).length === 0) {
    const all = [...Object.keys(patternPermissions), ...Object.keys(plainPermissions)].map(
      (permission) => `--${permission}`,
    )
    throw new MeshError('Validation', `name a permission: ${all.join(', ')}`)
  }
  for (const [permission, value] of Object.entries(requested)) {
    rejectProblem(permissionProblem(permission, value))
  }
  await withClient(options, async (client) => {
    const user = await userNamed(client, name)
    const { changes, notes } = isGrant ? allow(user, requested) : deny(user, requested)
    await client.admin.setUser(name, changes)
    for (const note of notes) printNote(note)
    const ofClaims = isGrant ? claimWarnings(name, { rights: requested }, user.trust !== undefined) : []
    for (const warning of [...patternWarnings({ rights: requested }), ...ofClaims]) printNote(`warning: ${warning}`)
  })
}

async function explainPermission(
  name: string,
  action: (typeof canActions)[number],
  subject: string | undefined,
  options: SessionOptions & {
    readonly kind?: (typeof canKinds)[number]
    readonly key?: string
    readonly claim?: readonly string[]
    readonly json?: boolean
  },
): Promise<void> {
  const decision = await withClient(options, async (client) => {
    const { user, notes } = withClaims(await userNamed(client, name), options.claim)
    for (const note of notes) printNote(note)
    const isStream = subject !== undefined && (await client.admin.streams()).some(({ stream }) => stream === subject)
    const queues = subject === undefined || isStream ? [] : await client.admin.queues()
    const group = queues.find(({ queue }) => queue === subject)?.group
    const names = {
      isStreamOrGroup: () => isStream || group !== undefined,
      sourceOf: (name: string) => group ?? sharedSourceOf(name),
    }
    if (options.key !== undefined) return explainKey(user, action, subject, options.key, names)
    return explain(user, action, subject, options.kind ?? (isStream ? 'stream' : undefined), names)
  })
  await (options.json ? printJson(decision) : printLine(`${decision.isAllowed ? 'yes' : 'no'}: ${decision.reason}`))
  if (!decision.isAllowed) process.exitCode = 1
}

async function removeUser(name: string, options: SessionOptions & { readonly yes?: boolean }): Promise<void> {
  if (!options.yes) await confirm(`Remove the user '${name}' and close all its connections?`)
  await withClient(options, (client) => {
    // A caller that removes its own user loses the connection, which is no reason for a warning.
    muteWarnings(client)
    return client.admin.removeUser(name)
  })
}

async function userNamed(client: Client, name: string): Promise<UserInfo> {
  const known = (await client.admin.users()).find(({ user }) => user === name)
  if (known === undefined) throw new MeshError('NotFound', `there is no user '${name}'`)
  return known
}

/** Does not prompt for a password if the options ask only for a token, an access key or trust rules. */
async function secretsOf({
  newPasswordFile,
  scram,
  newToken,
  accessKey,
  trust,
}: SecretOptions): Promise<Pick<UserChanges, 'password' | 'scram' | 'tokens'>> {
  const tokens = newToken === undefined ? {} : { [newToken]: randomBytes(TOKEN_BYTES).toString('base64url') }
  if ((newToken !== undefined || accessKey || trust) && newPasswordFile === undefined && scram === undefined)
    return { tokens }
  return { password: await readNewPassword(newPasswordFile), scram, tokens }
}

function permissionsOf(options: PermissionOptions): UserRights {
  const names = [...Object.keys(patternPermissions), ...Object.keys(plainPermissions)]
  return Object.fromEntries(Object.entries(options).filter(([name]) => names.includes(name)))
}

/** Prints the new token and access key. They cannot be shown later, since the cluster stores neither secret. */
async function printSecrets({ tokens = {} }: UserChanges, key: AccessKey | undefined): Promise<void> {
  for (const token of Object.values(tokens)) if (token !== null) await printLine(token)
  if (key !== undefined) await printLine(`AWS_ACCESS_KEY_ID=${key.id}\nAWS_SECRET_ACCESS_KEY=${key.secret}`)
}
