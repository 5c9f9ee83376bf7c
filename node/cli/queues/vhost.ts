/** `meshmq vhost`: adds, lists and removes the virtual hosts of AMQP clients. */
import { type Command, Option } from 'commander'
import type { Client } from '../../../client/index.ts'
import { defaultQueueTypes, type VirtualHostMetadata } from '../../../wire/model/management/metadata.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { prefixOf } from '../../../wire/model/virtual-host.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { confirm } from '../io/confirm.ts'
import { example, printJson, printNote, printTable } from '../io/output.ts'

type Flags = SessionOptions &
  VirtualHostMetadata & { readonly [Flag in 'adopt' | 'force' | 'keep' | 'yes' | 'json']?: boolean }

export function addVhostCommands(program: Command): void {
  const vhost = program.command('vhost').description('add, list and remove AMQP virtual hosts')
  const add = vhost
    .command('add')
    .description('add a virtual host; its queues and exchanges have full names that begin with NAME.')
    .argument('<name>', 'name of the virtual host')
    .option('--adopt', 'take over the queues and exchanges whose names already have this prefix')
    .option('--description <text>', 'set its description, also if it exists already')
    .addOption(
      new Option('--default-queue-type <type>', 'set the type of queues that are declared without one').choices(
        defaultQueueTypes,
      ),
    )
    .addHelpText('after', example('meshmq vhost add shop'))
  addSessionOptions(add).action(addVirtualHost)
  const list = vhost
    .command('ls')
    .alias('list')
    .description('list the virtual hosts other than /')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq vhost ls'))
  addSessionOptions(list).action(listVirtualHosts)
  const remove = vhost
    .command('rm')
    .alias('remove')
    .description('remove an empty virtual host, and close its connections')
    .argument('<name>', 'name of the virtual host')
    .option('--force', 'delete its queues and streams, with their messages, and its exchanges')
    .option('--keep', 'leave its queues and exchanges to /, under their full names')
    .option('-y, --yes', 'with --force: do not ask for confirmation')
    .addHelpText('after', example('meshmq vhost rm shop --force'))
  addSessionOptions(remove).action(removeVirtualHost)
}

async function addVirtualHost(name: string, options: Flags): Promise<void> {
  const { adopt, description, defaultQueueType } = options
  const given = { ...(description !== undefined && { description }), ...(defaultQueueType && { defaultQueueType }) }
  const metadata = Object.keys(given).length > 0 ? given : undefined
  await withClient(options, async ({ admin }) => {
    // An admin may lack the permission to list them.
    const before = metadata === undefined ? await admin.virtualHosts().catch(() => []) : []
    await admin.addVirtualHost(name, { adopt, metadata })
    if (before.some((host) => host.name === name))
      printNote(`nothing has changed: the virtual host '${name}' exists already`)
  })
}

async function listVirtualHosts(options: Flags): Promise<void> {
  const hosts = await withClient(options, (client) => client.admin.virtualHosts())
  if (options.json) return printJson(hosts)
  const rows = hosts.map(({ name, prefix, queues, exchanges }) => [name, `${prefix}.`, `${queues}`, `${exchanges}`])
  await printTable(['VHOST', 'PREFIX', 'QUEUES', 'EXCHANGES'], rows)
}

async function removeVirtualHost(name: string, options: Flags): Promise<void> {
  const { force, keep, yes } = options
  await withClient(options, async (client) => {
    if (force && !yes && process.stdin.isTTY) await confirm(`Delete the virtual host '${name}' with all its messages?`)
    await client.admin.removeVirtualHost(name, { force, keep })
    if (!keep) await reportDeadLetters(client, name)
  })
}

/**
 * Tells the user if the default dead-letter queue still has messages from the virtual host's queues. Prints nothing if
 * the user may not read that queue.
 */
async function reportDeadLetters(client: Client, name: string): Promise<void> {
  const counts = await client
    .queue(DEAD_LETTERS)
    .deadLetterCounts()
    .catch(() => [])
  if (!counts.some(({ queue }) => queue.startsWith(`${prefixOf(name)}.`))) return
  printNote(`dead letters of '${name}' remain in ${DEAD_LETTERS}: see "meshmq dlq ls"`)
}
