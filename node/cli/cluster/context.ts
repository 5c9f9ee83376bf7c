/** `meshmq context`: saves the addresses and credentials of clusters, and selects the one that commands connect to. */
import path from 'node:path'
import type { Command } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { expandHome } from '../../base/text-file.ts'
import { addSessionOptions, type SessionOptions, serversOf } from '../connect/connect.ts'
import { contextNamed, readContexts, type SavedContext, writeContexts } from '../connect/context-file.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { readToken } from '../io/parse.ts'

const NAME = /^[\w.-]{1,63}$/

export function addContextCommands(program: Command): void {
  const context = program.command('context').description('save clusters by name, and select the one to connect to')
  const save = context
    .command('save')
    .description('save servers and credentials under a name, replacing an existing context')
    .argument('<name>', 'letters, digits, dots, - and _')
    .option('--use', 'connect to this cluster from now on')
    .addHelpText('after', example('meshmq context save shop --server wss://10.0.0.1:7101 --token-file ~/shop --use'))
  addSessionOptions(save).action(saveContext)
  context
    .command('use')
    .description('connect to this cluster unless a flag or variable names another one')
    .argument('[name]', 'name of the context; without it, no saved cluster is used')
    .addHelpText('after', example('meshmq context use shop'))
    .action(useContext)
  context
    .command('ls')
    .alias('list')
    .description('list the saved clusters')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq context ls'))
    .action(listContexts)
  context
    .command('show')
    .description('show a saved cluster')
    .argument('[name]', 'default: the one in use')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq context show shop'))
    .action(showContext)
  context
    .command('rm')
    .alias('remove')
    .description('remove a saved cluster')
    .argument('<name>', 'name of the context')
    .addHelpText('after', example('meshmq context rm shop'))
    .action(removeContext)
  context.addHelpText(
    'after',
    `
Examples:
  $ meshmq context save shop --server ws://10.0.0.1:7101,ws://10.0.0.2:7101 --token-file ~/shop-token --use
  $ meshmq queue ls                     # of the shop
  $ meshmq queue ls --context test      # of another saved cluster`,
  )
}

function saveContext(name: string, options: SessionOptions & { readonly use?: boolean }): void {
  if (!NAME.test(name)) {
    throw new MeshError('Validation', `'${name}' is not a valid name: use letters, digits, dots, - and _`)
  }
  const { context: _, ...withoutContext } = options
  const { server, user, tlsServername } = options
  const token = readToken('--token', options.token)
  const files = { ...pathOf('tokenFile', options), ...pathOf('passwordFile', options), ...tlsPaths(options) }
  const saved: SavedContext = {
    ...(server && { servers: serversOf(withoutContext) }),
    ...(token && { token }),
    ...(user && { user }),
    ...files,
    ...(tlsServername && { tlsServername }),
  }
  if (server === undefined) throw new MeshError('Validation', 'a context needs --server')
  const { current, contexts } = readContexts()
  const next = options.use ? name : current
  writeContexts({ ...(next !== undefined && { current: next }), contexts: { ...contexts, [name]: saved } })
  if (options.use) warnOfVariable()
}

function tlsPaths(options: SessionOptions) {
  return { ...pathOf('tlsCa', options), ...pathOf('tlsCert', options), ...pathOf('tlsKey', options) }
}

/** The path must be absolute, because later commands that use the context run in other directories. */
function pathOf(name: 'tokenFile' | 'passwordFile' | 'tlsCa' | 'tlsCert' | 'tlsKey', options: SessionOptions) {
  const file = options[name]
  return file && { [name]: path.resolve(expandHome(file)) }
}

function useContext(name: string | undefined): void {
  const saved = readContexts()
  if (name !== undefined) contextNamed(saved, name)
  writeContexts({ ...(name !== undefined && { current: name }), contexts: saved.contexts })
  warnOfVariable()
}

/** Warns if an environment variable overrides the selected context, so the next command would go to another cluster. */
function warnOfVariable(): void {
  const variable = ['MESHMQ_SERVERS', 'MESHMQ_CONTEXT'].find((name) => process.env[name])
  if (variable !== undefined) printNote(`${variable} is set, and overrides the saved cluster in use`)
}

async function listContexts({ json }: { readonly json?: boolean }): Promise<void> {
  const { current, contexts } = readContexts()
  const all = Object.entries(contexts).map(([name, { servers = [] }]) => ({
    name,
    isCurrent: name === current,
    servers,
  }))
  if (json) return printJson(all)
  if (all.length === 0) return printLine('no contexts')
  const rows = all.map(({ name, isCurrent, servers }) => [name, isCurrent ? 'yes' : '', servers.join(' ')])
  await printTable(['NAME', 'IN USE', 'SERVERS'], rows)
}

async function showContext(given: string | undefined, { json }: { readonly json?: boolean }): Promise<void> {
  const saved = readContexts()
  const name = given ?? saved.current
  if (name === undefined) throw new MeshError('NotFound', 'no context is in use: name one')
  const { token, ...context } = contextNamed(saved, name)
  // The token is a secret, so it is never printed.
  const shown = { ...context, ...(token !== undefined && { token: '(saved)' }) }
  if (json) return printJson({ name, ...shown })
  const rows = Object.entries(shown).map(([field, value]) => [field, Array.isArray(value) ? value.join(' ') : value])
  await printTable(['CONTEXT', name], rows as string[][])
}

function removeContext(name: string): void {
  const saved = readContexts()
  contextNamed(saved, name)
  const { [name]: _, ...contexts } = saved.contexts
  const isInUse = saved.current === name
  writeContexts({ ...(saved.current !== undefined && !isInUse && { current: saved.current }), contexts })
}
