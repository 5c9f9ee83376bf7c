/** `meshmq context`: saves where clusters are and how to log in there, and chooses the one that commands talk to. */
import path from 'node:path'
import type { Command } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { addSessionOptions, type SessionOptions } from '../connect/connect.ts'
import { contextNamed, readContexts, type SavedContext, writeContexts } from '../connect/context-file.ts'
import { example, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { readToken } from '../io/parse.ts'
import { expandHome } from '../io/text-file.ts'

const NAME = /^[\w.-]{1,63}$/

export function addContextCommands(program: Command): void {
  const context = program.command('context').description('save clusters by name, and choose the one to talk to')
  const save = context
    .command('save')
    .description('save servers and login under a name, or replace what the name has')
    .argument('<name>', 'letters, digits, dots, - and _')
    .option('--use', 'talk to this cluster from now on')
    .addHelpText('after', example('meshmq context save shop --server wss://10.0.0.1:7101 --token-file ~/shop --use'))
  addSessionOptions(save).action(saveContext)
  context
    .command('use')
    .description('talk to this cluster, if no flag or variable names another one')
    .argument('[name]', 'without it: to none of the saved ones')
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
    .description('show what is saved under a name')
    .argument('[name]', 'default: the one in use')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq context show shop'))
    .action(showContext)
  context
    .command('rm')
    .alias('remove')
    .description('forget a saved cluster')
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
  if (!NAME.test(name)) throw new MeshError('Validation', `'${name}' is no name: take letters, digits, dots, - and _`)
  const { server, user, tlsServername } = options
  const token = readToken('--token', options.token)
  const files = { ...pathOf('tokenFile', options), ...pathOf('passwordFile', options), ...tlsPaths(options) }
  const saved: SavedContext = {
    ...(server && { servers: server }),
    ...(token && { token }),
    ...(user && { user }),
    ...files,
    ...(tlsServername && { tlsServername }),
  }
  if (server === undefined) throw new MeshError('Validation', 'a context needs --server')
  const { current, contexts } = readContexts()
  const next = options.use ? name : current
  writeContexts({ ...(next !== undefined && { current: next }), contexts: { ...contexts, [name]: saved } })
  if (options.use) tellVariable()
}

function tlsPaths(options: SessionOptions) {
  return { ...pathOf('tlsCa', options), ...pathOf('tlsCert', options), ...pathOf('tlsKey', options) }
}

/** Commands run in other directories later. */
function pathOf(name: 'tokenFile' | 'passwordFile' | 'tlsCa' | 'tlsCert' | 'tlsKey', options: SessionOptions) {
  const file = options[name]
  return file && { [name]: path.resolve(expandHome(file)) }
}

function useContext(name: string | undefined): void {
  const saved = readContexts()
  if (name !== undefined) contextNamed(saved, name)
  writeContexts({ ...(name !== undefined && { current: name }), contexts: saved.contexts })
  tellVariable()
}

/** Otherwise somebody would believe that the next command goes to the cluster just chosen. */
function tellVariable(): void {
  const variable = ['MESHMQ_SERVERS', 'MESHMQ_CONTEXT'].find((name) => process.env[name])
  if (variable !== undefined) printNote(`${variable} is set, and wins over the saved cluster in use`)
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
  // Somebody may look over the shoulder.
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
